#include "data/detail/space/balancer.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "codec/stripe_layout.h"
#include "data/detail/background/queues.h"
#include "data/detail/index/placement.h"
#include "data/detail/index/promises.h"
#include "meta/warming.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

// Longer than it takes until all nodes know how full a node has become.
constexpr runtime::Duration kBalanceRound = 3s;
constexpr runtime::Duration kBalanceTime = 10s;  // then it plans anew
constexpr u64 kSettled = 30'000;                 // milliseconds; much of what is new is deleted soon
constexpr std::size_t kMovesPerPermit = 4;       // in one batch
constexpr std::size_t kMovesMost = 1024;         // in one round

Task<void> Balancer::run(ShardId shard) {
  led_.insert_or_assign(shard, LedShard(background_.env));
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kBalanceRound);
    std::vector<Move> moves = co_await choose(shard);
    const runtime::Instant until = background_.env.now() + kBalanceTime;
    for (std::size_t at = 0; at < moves.size() && background_.env.now() < until && !background_.stopping;) {
      std::vector<Task<bool>> batch;
      const auto commits = Replacement::make_batch(background_);
      while (at < moves.size() && batch.size() < kMovesPerPermit * background_.budget.moves)
        batch.push_back(perform(shard, std::move(moves[at++]), Replacement(commits)));
      co_await runtime::join_all(background_.env.executor(), std::move(batch));
    }
  }
}

void Balancer::summarize(ShardId shard, StorageSummaryReply& reply) {
  const auto at = led_.find(shard);
  if (at == led_.end()) return;
  reply.balance_bytes = at->second.waiting_bytes;
  reply.balanced_bytes = at->second.rate.total();
  reply.balance_rate = at->second.rate.per_second();
}

// The plan for the whole cluster. It is empty while a node is away that may come back with what it holds.
BalancePlan Balancer::plan() const {
  std::vector<NodeRoom> rooms;
  for (const cluster::NodeView& node : background_.router.map().nodes) {
    const bool up = node.state == cluster::NodeState::up;
    if (!up && !background_.watch.gone(node.id, background_.env.now())) return {};
    if (up && node.stats.disk_fault.empty())
      rooms.push_back({node.id, node.stats.shard_bytes, node.stats.shard_bytes_max});
  }
  const std::optional<Layout> least = widest_layout(rooms.size(), background_.nodes.total());
  if (!least) return {};
  const auto plan_for = [&](Layout layout) {
    std::vector<NodeRoom> limited = rooms;
    limit_by_racks(limited, shards_of(layout), background_.nodes.racks());
    return plan_balance(limited, shards_of(layout), tolerance_);
  };
  const Layout wide = background_.nodes.layouts().target();
  if (shards_of(wide) <= shards_of(*least) || shards_of(wide) > rooms.size()) return plan_for(*least);
  // Wide stripes leave little choice, so their plan may overfill small nodes, or the rest of a failed node's
  // rack.
  BalancePlan plan = plan_for(wide);
  const bool overfills = std::ranges::any_of(rooms, [&plan](const NodeRoom& room) {
    const auto take = plan.take.find(room.id);
    return take != plan.take.end() && room.used + take->second > room.size / 100 * kPlannedFill;
  });
  return overfills && !CFS_MUTANT(data_balance_overfills) ? plan_for(*least) : plan;
}

namespace {
u64 shard_bytes(const SegmentRecord& record) {
  return codec::StripeLayout::shard_length(record.layout.data_shards, record.length);
}
u64 part_of(u64 bytes, u64 mine, u64 all) {
  const double share = static_cast<double>(mine) / static_cast<double>(std::max<u64>(all, 1));
  return static_cast<u64>(static_cast<double>(bytes) * std::min(share, 1.0));
}
}  // namespace

// Each leader moves its part: in proportion to how much of what a node holds belongs to this shard.
Task<std::vector<Balancer::Move>> Balancer::choose(ShardId shard) {
  std::vector<Move> out;
  BalancePlan part = plan();
  LedShard& led = led_.at(shard);
  led.waiting_bytes = 0;
  if (part.give.empty()) co_return out;
  co_await background_.warm(shard, meta::reads_of_scan(kGroupPrefix));
  const std::optional<SegmentQueues> queues = co_await SegmentQueues::open(&background_, shard);
  if (!queues || queues->rows() == nullptr) co_return out;
  PlacementGroups groups = load_groups(*queues->rows());
  std::erase_if(groups, [](const auto& one) { return one.first.state != SegmentState::sealed; });
  std::map<NodeId, u64> held;
  u64 all = 0;
  for (const auto& [group, sums] : groups) {
    for (const NodeId node : group.holders) held[node] += sums.raw_bytes / group.holders.size();
    all += sums.raw_bytes;
  }
  u64 used = 0;
  for (const cluster::NodeView& node : background_.router.map().nodes) {
    used += node.stats.shard_bytes;
    if (const auto give = part.give.find(node.id); give != part.give.end())
      led.waiting_bytes += give->second = part_of(give->second, held[node.id], node.stats.shard_bytes);
  }
  for (auto& [node, bytes] : part.take) bytes = part_of(bytes, all, used);
  MoveTargets targets{background_.nodes.racks(), ring_copysets(), false};
  if (!targets.copysets.empty()) {
    for (const auto& [group, sums] : groups)
      targets.copysets.emplace(group.holders.begin(), group.holders.end());
    co_await choose_in(*queues, groups, targets, part, out);
  }
  targets.may_add_copysets = true;
  co_await choose_in(*queues, groups, targets, part, out);
  co_return out;
}

// Those on which new segments are placed.
const Copysets& Balancer::ring_copysets() {
  if (background_.env.now() < ring_valid_until_) return ring_;
  ring_valid_until_ = background_.env.now() + kBalanceTime;
  const std::vector<NodeId> nodes = background_.nodes.writable_by_map();
  const LayoutPolicy layouts = background_.nodes.layouts();
  std::set<std::size_t> widths;
  for (const LengthClass& each : kLengthClasses)
    if (const std::optional<Layout> layout = layouts.choose({}, each.length, nodes))
      widths.insert(shards_of(*layout));
  ring_.clear();
  for (const std::size_t width : widths)
    ring_.merge(all_copysets(nodes, width, background_.nodes.sizes(), background_.nodes.racks()));
  return ring_;
}

// The arguments belong to the awaiting choose().
Task<void> Balancer::choose_in(const SegmentQueues& queues, const PlacementGroups& groups,
                               const MoveTargets& targets, BalancePlan& part, std::vector<Move>& out) {
  const Hlc settled_before = hlc_before(background_.wall(), kSettled);
  std::set<SegmentId> chosen;
  for (const Move& move : out) chosen.insert(move.record.id);
  for (const auto& [group, sums] : groups) {
    QueueWalk walk(queues, queue_prefix(group));
    while (group.needed && out.size() < kMovesMost && targets.can_move(group.holders, part)) {
      if (!co_await walk.next()) break;
      std::erase_if(walk.segments, [&](const SegmentRecord& record) {
        return record.state != SegmentState::sealed || record.live_bytes <= 0 ||
               record.changed >= settled_before || chosen.contains(record.id);
      });
      choose_from(walk.segments, targets, part, out);
    }
  }
}

// What is left to give or take may be less than a shard. Then the shard moves with that probability:
// otherwise a little to move in each of many metadata shards would never move.
void Balancer::choose_from(const std::vector<SegmentRecord>& records, const MoveTargets& targets,
                           BalancePlan& part, std::vector<Move>& out) {
  for (const SegmentRecord& record : records) {
    const u64 bytes = shard_bytes(record);
    for (std::size_t i = 0; i < record.nodes.size() && out.size() < kMovesMost; ++i) {
      const std::optional<NodeId> to = targets.choose(record.nodes, i, part);
      if (!to) continue;
      u64 &give = part.give.at(record.nodes[i]), &take = part.take.at(*to);
      const u64 allowed = std::min(give, take);
      const bool moves = allowed >= bytes || background_.env.random().between(0, bytes - 1) < allowed;
      give -= std::min(give, bytes);
      take -= std::min(take, bytes);
      if (!moves) continue;
      out.push_back({record, i, *to, bytes});
      break;
    }
  }
}

Task<bool> Balancer::perform(ShardId shard, Move move, Replacement replacement) {
  Replacement own = std::move(replacement);  // a parameter would last until the whole batch has ended
  co_await own.acquire(permits_);
  std::vector<NodeId> nodes(move.record.nodes.size());
  nodes[move.index] = move.to;
  const Rebuilder::Outcome outcome = co_await rebuilder_.replace(move.record, std::move(nodes), 0, &own);
  if (outcome != Rebuilder::Outcome::done) co_return false;
  CFS_PROBE(data_shard_moved, "a shard moves to an emptier node");
  LedShard& led = led_.at(shard);
  led.rate.add(move.bytes);
  led.waiting_bytes -= std::min(led.waiting_bytes, move.bytes);
  moved_ += move.bytes;
  co_return true;
}

}  // namespace claudefs::data
