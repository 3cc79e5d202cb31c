// What `claudefs site` and the REST API do: docs/sites.md.
#pragma once

#include "site/catalog.h"
#include "site/messages.h"
#include "site/recovery_points.h"

namespace claudefs::site {

inline constexpr i64 kTokenSeconds = 3600;

struct WaitingChanges {  // the oldest of each direction
  std::vector<WaitingChange> incoming, outgoing;
  static auto fields(auto& self) { return field_list(self.incoming, self.outgoing); }
};

struct PairStatus {
  u64 link = 0;
  std::string volume, peer;
  // starting, in_sync, syncing, paused, paused_there, disconnected, restored or error
  std::string state;
  std::string problem;
  bool read_only = false;
  Progress incoming, outgoing;
  u64 conflicts = 0, bandwidth = 0, bytes_to_fetch = 0;
  u64 sent_bytes = 0, received_bytes = 0, applied = 0;  // since the agent started
  // These are sent beside it, because a nested struct cannot grow.
  WaitingChanges waiting;
  RecoveryStatus recovery;
  static auto fields(auto& self) {
    return field_list(self.link, self.volume, self.peer, self.state, self.problem, self.read_only,
                      self.incoming, self.outgoing, self.conflicts, self.bandwidth, self.bytes_to_fetch,
                      self.sent_bytes, self.received_bytes, self.applied);
  }
};

// --- to shard 0. Kinds are on the wire: never renumber ---

struct GetSiteStatus {
  static constexpr u16 kKind = 0x00d0;
  struct Reply {
    std::vector<PairStatus> pairs;
    std::map<u64, WaitingChanges> waiting;  // by link
    std::map<u64, RecoveryStatus> recovery;
    static auto fields(auto& self) { return field_list(self.pairs, self.waiting, self.recovery); }
  };
  static auto fields(auto&) { return field_list(); }
};

struct AskSite {  // the reply is that of the method
  static constexpr u16 kKind = 0x00d1;
  u64 link = 0;
  bool remote = false;
  u16 method = 0;
  Buffer body;
  static auto fields(auto& self) { return field_list(self.link, self.remote, self.method, self.body); }
};

struct PairRequest {
  std::string address, token, volume;
  bool read_only = false;  // the side that is new or empty
  u64 bandwidth = 0;
  IdMap ids;
};

struct Paired {
  u64 link = 0;
  std::string peer;
  bool is_replica = false;  // this side was new or empty
};

struct Verified {
  struct Difference {
    std::string path, what;
  };
  u64 files = 0, bytes = 0, different = 0;
  std::vector<Difference> differences;  // the first of them
};

Result<std::string> parse_token(std::string_view text);  // returns its secret

// Must outlive its calls.
struct Admin {
  Task<Result<std::string>> make_token(std::string volume, std::string conduit) const;
  Task<Result<Paired>> pair(PairRequest request) const;
  Task<Result<std::vector<PairStatus>>> status() const;
  // Empty names match all. Errors: not_found, with the pairs that exist.
  Task<Result<std::map<u64, Pair>>> select(std::string volume, std::string peer) const;
  // The agent has taken the change over when these return.
  Task<Result<void>> change(u64 link, std::function<void(Pair&)> edit) const;
  Task<Result<void>> set_paused(u64 link, bool paused) const;
  Task<Result<void>> promote(VolumeId volume) const;
  Task<Result<bool>> unpair(u64 link) const;  // false: the other site could not be told
  Task<Result<Verified>> verify(u64 link, bool with_content,
                                std::function<void(const Verified&)> progress) const;
  Task<Result<Buffer>> ask(AskSite request) const;

  runtime::Env& env;
  cluster::Router& router;
};

}  // namespace claudefs::site
