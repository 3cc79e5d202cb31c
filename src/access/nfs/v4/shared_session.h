// The state of NFS 4 that all reactors share: what a compound needs that changes nothing but its slot.
// docs/architecture/proxies.md#nfs-4
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "access/nfs/v4/all_opens.h"
#include "access/nfs/v4/types.h"
#include "runtime/thread_lock.h"

namespace claudefs::access::nfs::v4 {

struct ChannelLimits {
  u32 padding = 0;
  u32 request_most = 0, answer_most = 0, kept_most = 0;  // bytes
  u32 operations_most = 0, requests_most = 0;
  std::optional<u32> rdma;
  static auto fields(auto& self) {
    return field_list(self.padding, self.request_most, self.answer_most, self.kept_most, self.operations_most,
                      self.requests_most, self.rdma);
  }
};

struct SequenceArgs {
  SessionId session{};
  u32 sequence = 0, slot = 0, highest_slot = 0;
  bool keep = false;  // the answer, although it may be long
  static auto fields(auto& self) {
    return field_list(self.session, self.sequence, self.slot, self.highest_slot, self.keep);
  }
};

// The files of one client's opens and delegations. Only the main reactor changes it.
class ReadableStateids {
 public:
  void add(const Stateid& id, const AllOpens::File& file);
  void remove(const Stateid& id);
  // Knows only the sequence number 0, which stands for the newest.
  std::optional<AllOpens::File> find(const Stateid& id) const;

 private:
  mutable runtime::ThreadLock lock_;
  std::map<decltype(Stateid::other), AllOpens::File> files_;
};

class SharedSession {
 public:
  SharedSession(ChannelLimits limits, std::shared_ptr<const ReadableStateids> stateids)
      : limits_(limits), stateids_(std::move(stateids)), slots_(limits.requests_most) {}
  const ChannelLimits& limits() const { return limits_; }
  const ReadableStateids& stateids() const { return *stateids_; }

  // A slot has one request at a time. A client that has lost its connection sends the last one again.
  struct Taken {
    Status status = Status::ok;
    std::optional<Buffer> again = {};  // the answer that it got before; then the slot is not taken
  };
  Taken take_slot(const SequenceArgs& request, u32 operations, std::size_t bytes);
  void finish(const SequenceArgs& request, std::optional<Buffer> answer_to_keep, runtime::Instant now);
  void give_back(const SequenceArgs& request, runtime::Instant now);  // as if it had not arrived yet
  runtime::Instant last_used(runtime::Instant now) const;

  // While the session is lent, SEQUENCE has no flag to report, and the client relies on no lost delegation.
  // A loan lasts a second, and covers the requests that arrive at our address `at`.
  void lend(const std::string& at, runtime::Instant now);
  void end_loan();
  bool is_lent(const std::string& at, runtime::Instant now) const;
  bool loan_was_ended() const;  // false if it has only expired

 private:
  struct Slot {
    u32 sequence = 0;  // of the last request that has finished
    bool busy = false;
    std::optional<Buffer> answer;  // to that; nothing: it was not kept
  };

  const ChannelLimits limits_;
  const std::shared_ptr<const ReadableStateids> stateids_;
  mutable runtime::ThreadLock lock_;  // for the rest
  std::vector<Slot> slots_;
  runtime::Instant last_used_{};
  std::string lent_at_;
  std::optional<runtime::Instant> lent_until_;
};

// Only the main reactor changes it.
class SharedSessions {
 public:
  void add(const SessionId& id, std::shared_ptr<SharedSession> session);
  void remove(const SessionId& id);  // and ends its loan
  // Null unless it is lent.
  std::shared_ptr<SharedSession> find_lent(const SessionId& id, const std::string& at,
                                           runtime::Instant now) const;

 private:
  mutable runtime::ThreadLock lock_;
  std::map<SessionId, std::shared_ptr<SharedSession>> sessions_;
};

}  // namespace claudefs::access::nfs::v4
