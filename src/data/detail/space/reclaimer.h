// Frees chunks that nothing refers to, and segments that have no chunk in the index any more.
#pragma once

#include "data/detail/background/background.h"
#include "meta/operations.h"

namespace claudefs::data {

// What the answers of all shards to OutboxStatus prove, round by round. A round begins when the one before
// has ended.
//
// A reference comes to a segment's table by two messages: a commit tells the index, and when the index has
// applied that, it tells the table. So even if all messages up to some moment have arrived, the second one
// may still be on its way.
class SafePoints {
 public:
  using Round = std::map<ShardId, meta::OutboxStatusReply>;  // of all shards
  // Returns a moment that every shard's clock has passed, and up to which all messages have been applied.
  Hlc observe(const Round& round);
  // Everything that was emitted up to this has been applied, and so have the messages that this caused.
  Hlc of_two_messages() const { return two_; }

 private:
  Hlc two_{};
  std::optional<Hlc> candidate_;  // what an earlier round has returned
  // Each shard's clock in the round after it. The messages that `candidate_` caused there are not newer.
  std::map<ShardId, Hlc> ceilings_;
};

// To shard 0's leader. It alone asks all shards, so their load does not grow with the number of nodes.
struct FindSafePoint {
  static constexpr u16 kKind = 0x0261;
  struct Reply {
    std::optional<Hlc> safe;  // an earlier one, or nothing, if a shard does not answer
    static auto fields(auto& self) { return field_list(self.safe); }
  };
  bool of_two_messages = false;
  bool cached = false;  // any age will do, so no shard is asked
  static auto fields(auto& self) { return field_list(self.of_two_messages, self.cached); }
};

// The newest known safe point. One caller at a time refreshes it. That hangs while a shard is unavailable, so
// the others soon go on with the old value, which stays true.
class CachedSafePoint {
 public:
  using Refresh = std::function<runtime::Task<std::optional<Hlc>>()>;
  CachedSafePoint(runtime::Env& env, runtime::Duration max_age)
      : env_(env), max_age_(max_age), refreshing_(env.executor()), refreshed_(env.executor()) {}
  runtime::Task<std::optional<Hlc>> get(Refresh refresh);

 private:
  runtime::Env& env_;
  const runtime::Duration max_age_;
  runtime::Mutex refreshing_;
  runtime::Condition refreshed_;
  runtime::Instant refresh_began_{}, fresh_until_{};
  std::optional<Hlc> value_;
};

class Reclaimer {
 public:
  explicit Reclaimer(Background& background);
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  // Adds what it knows about a shard that this node leads.
  void summarize(ShardId shard, StorageSummaryReply& reply);
  u64 reclaimed_bytes() const { return reclaimed_; }  // by this node since it started
  // Asks all shards, unless it has just done so.
  runtime::Task<std::optional<Hlc>> compute(FindSafePoint request);

 private:
  bool has_old_chunks(ShardId shard) const;
  runtime::Task<bool> reclaim_chunks(ShardId shard);
  std::vector<SegmentId> removable_of(ShardId shard, Hlc safe) const;
  runtime::Task<void> remove_segments(ShardId shard, RateMeter& rate);
  runtime::Task<std::optional<Hlc>> fetch(FindSafePoint request);
  runtime::Task<std::optional<Hlc>> ask_leader(FindSafePoint request);
  runtime::Task<void> prepare_for_outage(ShardId shard);
  runtime::Task<std::optional<Hlc>> prove_two_messages();
  // A moment that every shard's clock has passed and up to which all messages have arrived. Nothing if a
  // shard does not answer.
  runtime::Task<std::optional<Hlc>> ask();

  Background& background_;
  CachedSafePoint fetched_, fetched_of_two_;    // all shards of this node share them
  CachedSafePoint computed_, computed_of_two_;  // as shard 0's leader
  std::optional<Hlc>
      proved_;  // the newest point of two messages that this node has heard of; it serves as both
  runtime::Instant next_proof_, next_copy_;  // see prepare_for_outage()
  runtime::Mutex asking_;
  Hlc wanted_{};  // the time to which idle shards must advance their clocks
  runtime::Instant next_advance_{};
  SafePoints points_;
  std::map<ShardId, RateMeter> rates_;  // of the shards that are or were led here
  u64 reclaimed_ = 0;
};

}  // namespace claudefs::data
