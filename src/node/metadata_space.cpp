#include "node/metadata_space.h"

#include <algorithm>
#include <map>
#include <set>

#include <fmt/format.h>

#include "base/mutant.h"
#include "meta/metadata_space.h"
#include "node/node.h"
#include "runtime/rounds.h"
#include "store/kv_compaction.h"

namespace claudefs::node {
namespace {

// Below a quarter of the device, within these bounds, growth is limited so that the room would last for
// longer than a checkpoint and a consolidation take.
constexpr u64 kShortRoomMin = 256_MiB;
constexpr u64 kShortRoomMax = 4_GiB;
constexpr u64 kRoomLastsSeconds = 20;
constexpr u64 kPacedRoomMin = 4_MiB;  // so that writers reach ENOSPC, instead of getting ever slower
constexpr u64 kShardsPerBurst = 16;   // one in so many idle shards may begin to grow within a second
// A checkpoint and a compaction may free the device by themselves, so writers are only slowed at first,
// unless a quarter of the reserve is gone.
constexpr runtime::Duration kFullAfter = std::chrono::seconds(20);
constexpr u64 kCompactEverySeconds = 5;
// Removals are compacted when they are one in so many rows.
constexpr u64 kRemovalsWhenShort = 16;
constexpr u64 kRemovalsWhenFull = 1024;

class MetadataSpace {
 public:
  explicit MetadataSpace(NodeId self) : self_(self) {}

  void observe(MetadataDevice seen, u64 room_to_flush, runtime::Instant now) {
    device_ = std::move(seen.device);
    growing_ = count(&meta::LimitGrowth::Reply::is_growing);
    // Less than strips leave, so that names can still change in a cluster that is full of file data.
    reserve_ = seen.wanted - std::max(room_to_flush / 2, seen.wanted / 8);
    const u64 free = device_.free.value_or(~u64{0});
    room_ = free - std::min(free, reserve_);
    if (room_ > (is_full_ ? reserve_ / 32 : 0))
      full_from_.reset();
    else if (free < reserve_ / 4 * 3)
      full_from_ = now;
    else if (!full_from_)
      full_from_ = now + kFullAfter;
    is_full_ = full_from_ && now >= *full_from_;
    is_short_ = is_full_ || room_ < std::clamp(device_.total / 4, kShortRoomMin, kShortRoomMax);
  }
  bool is_short() const { return is_short_; }
  bool is_full() const { return is_full_; }

  // The room is shared by the shards that grow. Many others may begin at once, so these get less at first.
  meta::LimitGrowth limit(ShardId shard, std::size_t shards) const {
    if (!is_short_) return {self_, meta::kAnyGrowthRate};
    const auto reply = replies.find(shard);
    const bool grows =
        reply != replies.end() && reply->second.is_growing && !CFS_MUTANT(node_idle_shards_take_room);
    const u64 growing = std::max({growing_, grows ? 0 : shards / kShardsPerBurst, u64{1}});
    return {self_, is_full_ ? 0 : std::max(room_, kPacedRoomMin) / kRoomLastsSeconds / growing, by_others()};
  }

  void add_alerts(std::vector<cluster::Alert>& out) const {
    const bool slows = is_short_ && count(&meta::LimitGrowth::Reply::is_delaying) != 0;
    if (!is_full_ && !slows) return;
    const bool refuses = is_full_ && count(&meta::LimitGrowth::Reply::is_refusing) != 0;
    const char* const effect = refuses    ? "is full, so writes and new files fail with ENOSPC"
                               : is_full_ ? "is full, so its metadata may stop changing"
                                          : "is nearly full, so writers are slowed";
    out.push_back({is_full_ ? "metadata_device_full" : "metadata_device_short",
                   fmt::format("the disk of node {}'s metadata ({} directory {}) {}; {}, or enlarge it",
                               self_, device_.name, device_.directory, effect,
                               by_others() ? "delete other data on that disk"
                                           : "delete files or snapshots and empty the trash"),
                   refuses || (is_full_ && !by_others())});
  }

  std::map<ShardId, meta::LimitGrowth::Reply> replies;
  std::set<ShardId> awaited;

 private:
  bool by_others() const {
    return is_filled_by_others(device_.free.value_or(0), {device_.used, device_.total});
  }
  u64 count(bool meta::LimitGrowth::Reply::* flag) const {
    return static_cast<u64>(
        std::ranges::count_if(replies, [flag](const auto& each) { return each.second.*flag; }));
  }

  const NodeId self_;
  Device device_;
  u64 reserve_ = 0;
  u64 room_ = 0;
  u64 growing_ = 0;  // shards
  std::optional<runtime::Instant> full_from_;
  bool is_short_ = false;
  bool is_full_ = false;
};

// The next round repeats it, and `status` reports a shard that does not answer.
runtime::Task<void> limit_growth(Node* node, ShardId shard, meta::LimitGrowth limit, MetadataSpace* space) {
  const Result<meta::LimitGrowth::Reply> reply = co_await node->router().call(shard, limit).result();
  space->replies[shard] = reply.value_or(meta::LimitGrowth::Reply());
  space->awaited.erase(shard);
}

}  // namespace

u64 working_space_of(const store::Kv& kv) {
  // A compaction writes at most level 0 and the level below it again, before it deletes them.
  const u64 flush = kv.room_to_flush();
  return flush + std::min(kv.disk_bytes(), std::max<u64>(4 * flush, 256_MiB));
}

runtime::Task<void> watch_metadata_space(Node& node, store::Kv& kv, std::function<MetadataDevice()> look) {
  const auto space = std::make_shared<MetadataSpace>(node.options().self);
  node.service().add_alert_source([space](std::vector<cluster::Alert>& out) { space->add_alerts(out); });
  auto* const compactable = dynamic_cast<store::Compactable*>(&kv);
  runtime::Scope calls(node.env().executor());
  for (u64 second = 0;; ++second) {
    co_await runtime::sleep_until_round(node.env().executor(), std::chrono::seconds(1));
    const bool was_short = space->is_short();
    space->observe(look(), kv.room_to_flush(), node.env().now());
    if (!was_short && !space->is_short()) continue;
    if (compactable != nullptr && second % kCompactEverySeconds == 0)
      compactable->compact_removals(space->is_full() ? kRemovalsWhenFull : kRemovalsWhenShort);
    if (node.level() < meta::kMetadataSpaceLevel) continue;
    const std::vector<ShardId> shards = node.raft().groups();
    std::erase_if(space->replies,
                  [&](const auto& each) { return std::ranges::count(shards, each.first) == 0; });
    for (const ShardId shard : shards)
      if (space->awaited.insert(shard).second)
        calls.spawn(limit_growth(&node, shard, space->limit(shard, shards.size()), space.get()));
  }
}

}  // namespace claudefs::node
