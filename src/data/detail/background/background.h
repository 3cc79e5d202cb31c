// What the background tasks of one reactor share.
#pragma once

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "data/chunk_io.h"
#include "data/detail/background/budget.h"
#include "data/detail/background/throttle.h"
#include "data/detail/index/records.h"
#include "data/detail/segments/nodes.h"
#include "data/detail/segments/segment_reader.h"
#include "data/detail/segments/shard_writer.h"
#include "meta/shard_service.h"
#include "runtime/shared_semaphore.h"
#include "runtime/sync.h"
#include "store/strip_sums.h"

namespace claudefs::data {

// Which nodes are up, and for how long the others have been down. The node's watch loop updates it.
class NodeWatch {
 public:
  void observe(const cluster::ClusterMap& map, runtime::Instant now);
  // True if the node is not in the map, or has been down for longer than a restart takes, and not on purpose.
  bool gone(NodeId node, runtime::Instant now) const;
  // True if the node's disk takes no data any more, or the node is being drained. Then make what it holds
  // anew elsewhere.
  bool faulty(NodeId node) const { return faulty_.contains(node) || drains(node); }
  bool drains(NodeId node) const { return std::ranges::find(draining_, node) != draining_.end(); }
  // Grows when a node comes up or starts again. What the node holds must be checked then.
  u64 returns() const { return returns_; }
  // Of each node that is up: which of its starts this is.
  const std::map<NodeId, u64>& incarnations() const { return incarnations_; }
  // When that start of the node was first seen here. The node must have been up at some time.
  runtime::Instant seen_starting(NodeId node) const { return seen_starting_.at(node); }

  static constexpr runtime::Duration kRestartTime{60'000'000'000};

 private:
  std::map<NodeId, std::optional<runtime::Instant>> down_since_;  // nothing: up
  std::map<NodeId, u64> incarnations_;
  std::map<NodeId, runtime::Instant> seen_starting_;
  std::set<NodeId> faulty_;
  std::vector<NodeId> draining_;
  std::vector<NodeId> maintained_;
  u64 returns_ = 0;
};

// Until when a task leaves things alone, because it has just tried them.
template <class Id>
using RetryTimes = std::map<Id, runtime::Instant>;

struct ColdStore;

struct Background {
  runtime::Env& env;
  cluster::Router& router;
  Nodes& nodes;
  SegmentReader& reader;
  NodeWatch& watch;
  Throttle& throttle;
  NodeId self{};
  // The shard's state on this node; nullptr when it is not here. Valid until the next suspension.
  std::function<const meta::ReadContext*(ShardId)> state;
  std::function<std::vector<NodeId>(ShardId)> lagging;  // as meta::ShardService::lagging
  const ColdStore& cold;

  runtime::NamedSemaphores semaphores = {};  // of the whole node
  // ShardMachine::warm_if_cold() of a shard that is here.
  std::function<runtime::Task<void>(ShardId, meta::ShardMachine::Reads)> warm = {};
  BackgroundBudget budget = BackgroundBudget();
  bool stopping = false;              // leader tasks end at their next round
  runtime::Instant last_walk_step{};  // scheduled by any SegmentWalk of this reactor

  Hlc wall() const;
  u32 next_generation(u32 generation) const;     // different from that of every other attempt
  bool any_node_fuller_than(u64 percent) const;  // of what the node may hold
  template <class Id>
  void forget_past(RetryTimes<Id>& times) const {
    std::erase_if(times, [now = env.now()](const auto& item) { return item.second < now; });
  }
};

// Goes through a shard's whole segment table step by step. Periodic tasks use the queues (queues.h) instead.
//   SegmentWalk walk(background, shard);
//   while (co_await walk.next())
//     for (SegmentRecord& record : walk.segments) ...
//   if (!walk.saw_all()) co_return;
class SegmentWalk {
 public:
  static constexpr store::SegmentIds kAll{SegmentId{}, SegmentId{~u64{0}}};
  // `ranges` ascend, and do not overlap.
  SegmentWalk(Background& background, ShardId shard, std::vector<store::SegmentIds> ranges = {kAll})
      : background_(background), shard_(shard), ranges_(std::move(ranges)) {}
  // Waits a little between two steps. Returns false at the end of the table, or earlier if this node stops or
  // does not have the shard any more.
  runtime::Task<bool> next();
  bool saw_all() const { return ranges_done_ == ranges_.size(); }

  std::vector<SegmentRecord> segments;  // of this step, both sealed and open; the caller may take them

 private:
  Background& background_;
  const ShardId shard_;
  std::vector<store::SegmentIds> ranges_;
  std::size_t ranges_done_ = 0;
  SegmentId last_{};
};

}  // namespace claudefs::data
