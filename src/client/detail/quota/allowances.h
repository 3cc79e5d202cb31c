// What this client may make and write at the cost of others' quotas before the shards hear of it:
// docs/architecture/quotas.md.
#pragma once

#include <map>
#include <memory>

#include "client/detail/common.h"
#include "client/detail/session/shard_leaders.h"
#include "meta/allowance.h"
#include "runtime/sync.h"

namespace claudefs::client {

class ClusterSession;

class Allowances {
 public:
  using Use = meta::QuotaUse;

  // Bytes that were taken for a file. What is not spent goes back when this ends.
  class Taken {
   public:
    Taken() = default;
    Taken(Allowances& from, ShardId shard, const meta::Payers& payers)
        : from_(&from), shard_(shard), payers_(payers), session_(from.session_count_) {}
    Taken(Taken&& other) noexcept { *this = std::move(other); }
    Taken& operator=(Taken&& other) noexcept;
    ~Taken() { end(); }
    explicit operator bool() const { return from_ != nullptr; }
    bool add(i64 bytes);
    void spend(i64 bytes) { bytes_ -= bytes; }  // the shard has charged them
    void end();

   private:
    Allowances* from_ = nullptr;
    ShardId shard_{};
    meta::Payers payers_;
    u64 session_ = 0;
    i64 bytes_ = 0;
  };

  Allowances(Common common, ClusterSession& session, const ShardLeaders& leaders)
      : common_(common), session_(session), leaders_(leaders) {}

  // Takes `use` for a change of which the shard will hear. False: it is not there; get() may help.
  bool take(ShardId shard, const meta::Payers& payers, const Use& use);
  // Asks the shard for at least `use` more. False: servers must execute the change.
  Task<bool> get(ShardId shard, meta::Payers payers, Use use);
  // True if nobody limits their bytes.
  bool has_any_bytes(ShardId shard, const meta::Payers& payers) const;
  void note_any_bytes(ShardId shard, const meta::Payers& payers);
  // Gives back all that nothing needs now, since a limit is reached. False: there was nothing.
  Task<bool> give_back_all();
  void drop_all();  // the session has ended
  // Gives back all that a dead process had there, after the replay of its changes.
  void inherit(ShardId shard, const meta::Payers& payers, Record record);

 private:
  struct Allowance {
    explicit Allowance(runtime::Executor& executor) : asking(executor) {}
    Use left;
    meta::Hlc as_of{};                           // of the shard's limits
    bool any_bytes = false, any_inodes = false;  // without a limit
    bool covers(const Use& use) const {
      return (any_bytes || left.bytes >= use.bytes) && (any_inodes || left.inodes >= use.inodes);
    }
    Use limited(const Use& use) const { return {any_bytes ? 0 : use.bytes, any_inodes ? 0 : use.inodes}; }
    Use ahead;                      // what to ask for beyond what is needed
    runtime::Instant taken_at{};    // the last time
    runtime::Instant not_before{};  // there was none: do not ask again until then
    bool asked_ahead = false;
    runtime::Mutex asking;
    Record record;  // from the first request on
  };
  using Key = std::pair<ShardId, meta::Payers>;
  using Shared = std::shared_ptr<Allowance>;

  Shared find(ShardId shard, const meta::Payers& payers) const;
  Task<Result<void>> ask(Key key, Shared allowance, Use use);
  Task<void> ask_ahead(Key key, Shared allowance);
  Task<Result<void>> give_back(Key key, Shared allowance);
  Task<void> give_back_inherited(Key key, Shared allowance);
  Task<void> watch();  // gives back what nobody has used for a while

  Common common_;
  ClusterSession& session_;
  const ShardLeaders& leaders_;
  std::map<Key, Shared> allowances_;
  u64 session_count_ = 0;
  bool watching_ = false;
};

}  // namespace claudefs::client
