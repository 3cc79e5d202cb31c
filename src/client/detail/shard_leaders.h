// What this client knows of the leader of each shard, and until when it may trust the leases from there.
#pragma once

#include <map>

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
  bool is_attached(ShardId shard) const {
    const Leader* leader = find(shard);
    return leader != nullptr && leader->attached;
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
  runtime::Env& env_;
  std::map<ShardId, Leader> leaders_;
  bool is_hurried_ = false;
  runtime::Condition hurried_;
};

}  // namespace claudefs::client
