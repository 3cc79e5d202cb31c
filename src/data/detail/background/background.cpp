#include "data/detail/background/background.h"

#include <algorithm>

#include "base/mutant.h"
#include "data/detail/index/promises.h"

namespace claudefs::data {

// Of all walks together. After a start every leader walks, and a saturated event loop would lose elections.
constexpr runtime::Duration kBetweenSteps = std::chrono::milliseconds(20);
constexpr std::size_t kSegmentsAStep = 1024;
constexpr std::size_t kSegmentsInFirstStep = 32;  // it waits for no turn, and every election repeats it

void NodeWatch::observe(const cluster::ClusterMap& map, runtime::Instant now) {
  std::map<NodeId, std::optional<runtime::Instant>> seen;
  for (const cluster::NodeView& node : map.nodes) {
    const auto before = down_since_.find(node.id);
    const bool was_down = before != down_since_.end() && before->second.has_value();
    if (node.state != cluster::NodeState::up)
      seen[node.id] = was_down ? *before->second : now;
    else
      seen[node.id] = std::nullopt;
    if (node.state != cluster::NodeState::up) {
      incarnations_.erase(node.id);
      continue;
    }
    const auto [known, fresh] = incarnations_.try_emplace(node.id, node.stats.incarnation);
    if (was_down || fresh || known->second != node.stats.incarnation) {
      ++returns_;
      seen_starting_[node.id] = now;
    }
    known->second = node.stats.incarnation;
    if (node.stats.disk_fault.empty())
      faulty_.erase(node.id);
    else
      faulty_.insert(node.id);
  }
  down_since_ = std::move(seen);
  draining_ = map.draining;
  maintained_ = map.maintained;
}

bool NodeWatch::gone(NodeId node, runtime::Instant now) const {
  if (down_since_.empty()) return false;  // nothing is known yet
  const auto it = down_since_.find(node);
  if (it == down_since_.end()) return true;
  if (std::ranges::find(maintained_, node) != maintained_.end() && !CFS_MUTANT(data_maintenance_ignored))
    return false;
  return it->second.has_value() && now - *it->second > kRestartTime;
}

Hlc Background::wall() const { return hlc_of(env.wall_now()); }

u32 Background::next_generation(u32 generation) const {
  return generation + static_cast<u32>(env.random().between(1, 1u << 16));
}

bool Background::any_node_fuller_than(u64 percent) const {
  return std::ranges::any_of(router.map().nodes, [percent](const cluster::NodeView& node) {
    return node.stats.shard_bytes_max != 0 &&
           node.stats.shard_bytes > node.stats.shard_bytes_max / 100 * percent;
  });
}

// Returns the number of ranges that it has read to their end.
static std::size_t load_ranges(const meta::ReadContext& state, const std::vector<store::SegmentIds>& ranges,
                               SegmentId after, std::size_t count, std::vector<SegmentRecord>& out) {
  out.clear();
  std::size_t done = 0;
  for (const auto& [first, last] : ranges) {
    if (first > after) after = SegmentId{first.value - 1};
    std::ranges::move(load_segments(state, after, count - out.size(), last), std::back_inserter(out));
    if (out.size() == count) break;
    ++done;
  }
  return done;
}

runtime::Task<bool> SegmentWalk::next() {
  if (saw_all()) co_return false;
  const bool is_first = last_ == SegmentId{} && ranges_done_ == 0;
  if (!is_first) {
    runtime::Instant& turn = background_.last_walk_step;
    turn = std::max(turn, background_.env.now()) + kBetweenSteps;
    co_await background_.env.executor().sleep_until(turn);
  }
  const meta::ReadContext* state = background_.state(shard_);
  if (state == nullptr || background_.stopping) co_return false;
  const std::size_t count = is_first ? kSegmentsInFirstStep : kSegmentsAStep;
  const std::span part =
      std::span(ranges_).subspan(ranges_done_, std::min(count, ranges_.size() - ranges_done_));
  const std::vector ranges(part.begin(), part.end());
  meta::ShardMachine::Reads step = [ranges, last = last_, count](const meta::ReadContext& rows) {
    std::vector<SegmentRecord> unused;
    (void)load_ranges(rows, ranges, last, count, unused);
  };
  co_await background_.warm(shard_, std::move(step));
  ranges_done_ += load_ranges(*state, ranges, last_, count, segments);
  if (!segments.empty()) last_ = segments.back().id;
  co_return true;
}

}  // namespace claudefs::data
