// What this client knows of the leader of each shard, and until when it may trust the leases from there.
#pragma once

#include <map>
#include <set>

#include "meta/lease_operations.h"
#include "runtime/env.h"
#include "runtime/sync.h"

namespace claudefs::client {

class ShardLeaders {
 public:
  struct Leader {
    Term term{};
    runtime::Instant trusted_until{};
    runtime::Instant heard{};
    runtime::Instant hurried_for{};  // the last `trusted_until` whose end has caused keep-alives
    bool attached = false;           // it knows our session
    bool reclaiming = false;         // it is being told of the leases from its forerunner
    meta::Hlc limited{};
    bool detaching = false;
    runtime::Instant detached_at{};  // replies to earlier keep-alives are outdated
  };
  explicit ShardLeaders(runtime::Env& env) : env_(env), hurried_(env.executor()) {}

  Leader& of(ShardId shard) { return leaders_[shard]; }
  const Leader* find(ShardId shard) const {
    const auto at = leaders_.find(shard);
    return at == leaders_.end() ? nullptr : &at->second;
  }
  std::vector<ShardId> attached() const {
    std::vector<ShardId> out;
    for (const auto& [shard, leader] : leaders_)
      if (leader.attached) out.push_back(shard);
    return out;
  }
  // Counts one request to a shard.
  class [[nodiscard]] InUse {
   public:
    InUse(ShardLeaders& leaders, ShardId shard) : leaders_(leaders), shard_(shard) {
      ++leaders_.usage_[shard_].requests;
    }
    InUse(const InUse&) = delete;
    InUse& operator=(const InUse&) = delete;
    ~InUse() {
      Usage& usage = leaders_.usage_[shard_];
      usage = {usage.requests - 1, leaders_.env_.now()};
    }

   private:
    ShardLeaders& leaders_;
    ShardId shard_;
  };
  bool is_idle_for(ShardId shard, runtime::Duration time) const {
    const auto usage = usage_.find(shard);
    return usage == usage_.end() || (usage->second.requests == 0 && env_.now() - usage->second.ended >= time);
  }
  // The shards that may monitor the session. An attach may be applied without a reply.
  std::set<ShardId> used() const {
    std::set<ShardId> out;
    for (const auto& [shard, usage] : usage_)
      if (!is_idle_for(shard, meta::kSessionSilent)) out.insert(shard);
    for (const ShardId shard : attached()) out.insert(shard);
    return out;
  }
  bool is_attached(ShardId shard) const {
    const Leader* leader = find(shard);
    return leader != nullptr && leader->attached && !leader->detaching;
  }
  // True if the shard's leader has answered a keep-alive within the last seconds.
  bool hears(ShardId shard) const {
    const Leader* leader = find(shard);
    return leader != nullptr && env_.now() - leader->heard < std::chrono::seconds(5);
  }
  // When the shard last heard who has a quota; 0 if nobody has one there. As fresh as the leases of the
  // shard.
  meta::Hlc limited_at(ShardId shard) const {
    const Leader* leader = find(shard);
    return leader == nullptr ? meta::Hlc{} : leader->limited;
  }
  void forget_all() { leaders_.clear(); }

  // The next keep-alives go at once, not when their time comes.
  void hurry() {
    is_hurried_ = true;
    hurried_.notify_all();
  }
  // The shard has granted a lease. If it was silent until now, its leases count only after a keep-alive.
  void has_granted(ShardId shard) {
    Leader& leader = of(shard);
    if (env_.now() < leader.trusted_until || leader.hurried_for == leader.trusted_until) return;
    leader.hurried_for = leader.trusted_until;
    hurry();
  }
  void begin_round() { is_hurried_ = false; }
  runtime::Task<void> wait_for_next_round(runtime::Instant latest) {
    if (!is_hurried_) co_await hurried_.wait_until(latest);
  }

 private:
  struct Usage {
    u32 requests = 0;
    runtime::Instant ended{};  // the last one
  };
  runtime::Env& env_;
  std::map<ShardId, Usage> usage_;
  std::map<ShardId, Leader> leaders_;
  bool is_hurried_ = false;
  runtime::Condition hurried_;
};

}  // namespace claudefs::client
