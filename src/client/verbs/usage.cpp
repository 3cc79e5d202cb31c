#include <algorithm>

#include "client/detail/state.h"
#include "data/capacity.h"
#include "meta/quota.h"

namespace claudefs::client {

namespace {

constexpr runtime::Duration kUsageValid{5'000'000'000};
// `df -i` shows room for one inode per so many free bytes; there is no fixed table
constexpr u64 kBytesPerInode = 4096;

FileSystemUsage usage_by_map(const cluster::ClusterMap& map) {
  const data::Capacity capacity = data::capacity_of(map);
  FileSystemUsage usage;
  usage.total_bytes = capacity.total_bytes;
  usage.free_bytes = capacity.free_bytes;
  usage.inodes_free = usage.free_bytes / kBytesPerInode;
  return usage;
}

Task<Result<FileSystemUsage>> usage_of_cluster(State& state) {
  if (state.known_usage && state.env.now() - state.usage_at < kUsageValid) co_return *state.known_usage;
  co_await state.session.router().refresh();
  const meta::ShardUsageReply sum = co_await usage_of_all(&state.session);
  FileSystemUsage usage = usage_by_map(state.session.router().map());
  usage.inodes_used = sum.inodes;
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
