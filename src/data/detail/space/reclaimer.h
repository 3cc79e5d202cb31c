// Frees chunks that nothing refers to, and segments that have no chunk in the index any more.
#pragma once

#include "data/detail/background/background.h"

namespace claudefs::data {

// What the answers of all shards to OutboxStatus prove, round by round. A round begins when the one before
// has ended.
//
// A reference comes to a segment's table by two messages: a commit tells the index, and when the index has
// applied that, it tells the table. So even if all messages up to some moment have arrived, the second one
// may still be on its way.
class SafePoints {
 public:
  // `least`: every shard's clock is past it, and what was emitted up to it has been applied. `greatest`: no
  // shard's clock was past it when the shard answered.
  void observe(Hlc least, Hlc greatest);
  // Everything that was emitted up to this has been applied, and so have the messages that this caused.
  Hlc of_two_messages() const { return two_; }

 private:
  Hlc two_{};
  std::optional<Hlc> candidate_;  // `least` of an earlier round
  // The greatest clock of the round after it; the messages that `candidate_` caused are older.
  std::optional<Hlc> ceiling_;
};

// To shard 0's leader. It alone asks all shards, so their load does not grow with the number of nodes.
struct FindSafePoint {
  static constexpr u16 kKind = 0x0261;
  struct Reply {
    std::optional<Hlc> safe;  // nothing: a shard does not answer
    static auto fields(auto& self) { return std::tie(self.safe); }
  };
  bool of_two_messages = false;
  static auto fields(auto& self) { return std::tie(self.of_two_messages); }
};

class Reclaimer {
 public:
  explicit Reclaimer(Background& background)
      : background_(background), fetching_(background.env.executor()), asking_(background.env.executor()) {}
  runtime::Task<void> run(ShardId shard);  // until destroyed or stopping
  // Adds what it knows about a shard that this node leads.
  void summarize(ShardId shard, StorageSummaryReply& reply);
  u64 reclaimed_bytes() const { return reclaimed_; }  // by this node since it started
  // Asks all shards, unless it has just done so.
  runtime::Task<std::optional<Hlc>> compute(FindSafePoint request) {
    return request.of_two_messages ? safe_point_of_two() : safe_point();
  }

 private:
  bool has_old_chunks(ShardId shard) const;
  runtime::Task<bool> reclaim_chunks(ShardId shard);
  std::vector<SegmentId> removable_of(ShardId shard, Hlc safe) const;
  runtime::Task<void> remove_segments(ShardId shard, RateMeter& rate);
  runtime::Task<std::optional<Hlc>> fetch(FindSafePoint request);
  // A moment that every shard's clock has passed and up to which all messages have arrived. Nothing if a
  // shard does not answer.
  runtime::Task<std::optional<Hlc>> safe_point();
  runtime::Task<std::optional<Hlc>> safe_point_of_two();
  runtime::Task<std::optional<Hlc>> ask();

  Background& background_;
  struct Fetched {
    std::optional<Hlc> safe;
    runtime::Instant until{};
  };
  runtime::Mutex fetching_;
  Fetched fetched_, fetched_of_two_;  // all shards of this node share them
  runtime::Mutex asking_;
  SafePoints points_;
  std::optional<Hlc> safe_;  // as of `asked_at_`
  runtime::Instant asked_at_{};
  std::optional<runtime::Instant> proved_at_;  // when of_two_messages() was last brought up to date
  std::map<ShardId, RateMeter> rates_;         // of the shards that are or were led here
  u64 reclaimed_ = 0;
};

}  // namespace claudefs::data
