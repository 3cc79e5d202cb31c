#include <algorithm>
#include <map>
#include <set>

#include "client/detail/state.h"
#include "data/capacity.h"
#include "meta/node_usage.h"
#include "meta/quota.h"

namespace claudefs::client {

namespace {

constexpr runtime::Duration kUsageValid{5'000'000'000};
// `df -i` shows room for one inode per so many free bytes; there is no fixed table
constexpr u64 kBytesPerInode = 4096;
constexpr runtime::Duration kNodeUsageWithin = std::chrono::milliseconds(500);

FileSystemUsage usage_by_map(const cluster::ClusterMap& map) {
  const data::Capacity capacity = data::capacity_of(map);
  FileSystemUsage usage;
  usage.total_bytes = capacity.total_bytes;
  usage.free_bytes = capacity.free_bytes;
  usage.inodes_free = usage.free_bytes / kBytesPerInode;
  return usage;
}

// `find` and `du` call statfs too, so this takes a request for each node, and not for each shard.
Task<Result<u64>> count_inodes(State& state) {
  const cluster::ClusterMap& map = state.session.router().map();
  std::set<NodeId> leaders;
  for (const cluster::ShardView& shard : map.shards) leaders.insert(shard.leader);
  std::vector<Task<Result<net::TypedReply<meta::NodeUsage::Reply>>>> of_nodes;
  for (const cluster::NodeView& node : map.nodes)
    if (leaders.contains(node.id))
      of_nodes.push_back(net::call(*state.rpc, node.address, meta::NodeUsage(), kNodeUsageWithin));
  std::map<ShardId, meta::ShardUsageReply> known;
  for (auto& reply : co_await runtime::join_all(state.env.executor(), std::move(of_nodes)))
    if (reply) known.merge(reply->message.shards);

  u64 inodes = 0;
  std::vector<Task<Result<meta::ShardUsageReply>>> of_shards;
  for (u16 shard = 0; shard < state.session.router().shard_count(); ++shard) {
    if (const auto usage = known.find(ShardId{shard}); usage != known.end())
      inodes += usage->second.inodes;
    else
      of_shards.push_back(state.session.ask(ShardId{shard}, meta::ShardUsage()));
  }
  for (auto& reply : co_await runtime::join_all(state.env.executor(), std::move(of_shards)))
    inodes += (co_await std::move(reply)).inodes;
  co_return inodes;
}

Task<Result<FileSystemUsage>> usage_of_cluster(State& state) {
  if (state.known_usage && state.env.now() - state.usage_at < kUsageValid) co_return *state.known_usage;
  co_await state.session.router().refresh();
  const u64 inodes = co_await count_inodes(state);
  FileSystemUsage usage = usage_by_map(state.session.router().map());
  usage.inodes_used = inodes;
  state.known_usage = usage;
  state.usage_at = state.env.now();
  co_return usage;
}

// Lowers the free space to what the quota leaves, if that is less.
void tighten(FileSystemUsage& usage, const meta::QuotaStateReply& quota) {
  const auto positive = [](i64 number) { return static_cast<u64>(std::max<i64>(number, 0)); };
  const meta::QuotaUse& hard = quota.limits.hard;
  if (hard.bytes != 0 && positive(hard.bytes - quota.use.bytes) <= usage.free_bytes) {
    usage.total_bytes = positive(hard.bytes);
    usage.free_bytes = positive(hard.bytes - quota.use.bytes);
  }
  if (hard.inodes != 0 && positive(hard.inodes - quota.use.inodes) <= usage.inodes_free) {
    usage.inodes_used = positive(quota.use.inodes);
    usage.inodes_free = positive(hard.inodes - quota.use.inodes);
  }
}

}  // namespace

Task<Result<FileSystemUsage>> FileSystem::usage(InodeId where) {
  State& state = *state_;
  FileSystemUsage usage = co_await usage_of_cluster(state);
  const Inode inode = co_await get_attributes(where);
  if (const u32 tenant = state.session.tenant()) {
    const ShardId home =
        meta::home_of({meta::QuotaKind::tenant, {}, tenant}, state.session.router().shard_count());
    const meta::QuotaState query{{meta::QuotaKind::tenant, state.session.volume().id, tenant}};
    tighten(usage, co_await state.session.ask(home, query));
  }
  meta::QuotaSubject subject{meta::QuotaKind::volume, inode.volume, 0};
  for (InodeId next = inode.quota_directory;;) {
    const ShardId home = meta::home_of(subject, state.session.router().shard_count());
    const meta::QuotaStateReply quota = co_await state.session.ask(home, meta::QuotaState(subject));
    tighten(usage, quota);
    if (subject.kind == meta::QuotaKind::directory) next = quota.within;
    if (next == InodeId{}) co_return usage;
    subject = {meta::QuotaKind::directory, inode.volume, next.value};
  }
}

}  // namespace claudefs::client
