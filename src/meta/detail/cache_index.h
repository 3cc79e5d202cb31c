// A shard's files in cache volumes, in LRU order and with their names. Rows: docs/formats/metadata.md.
#pragma once

#include "meta/cache.h"
#include "meta/context.h"

namespace claudefs::meta {

std::string cache_policy_key(VolumeId volume);
std::vector<ReadCachePolicies::Row> cache_policies(const ReadContext& context);

// These do nothing for ordinary volumes.
void index_cached_file(ApplyContext& context, const Inode& before, const Inode& inode);
void forget_cached_file(ApplyContext& context, const Inode& inode);
void count_cached_name(ApplyContext& context, const Inode& parent, const Dentry& entry, i64 count);
Result<Nothing> apply_count_cached_name(ApplyContext& context, const CountCachedName& op);

CacheUsage cache_usage(const ReadContext& context, VolumeId volume);
std::optional<CachedFile> find_cached_file(const ReadContext& context, VolumeId volume, InodeId inode);
struct LruRange {
  LruPosition after = {};
  LruPosition through{Hlc{~u64{0}}, {}};
};
std::vector<CachedFile> oldest_cached_files(const ReadContext& context, VolumeId volume, LruRange range,
                                            u64 max);
std::vector<CachedName> cached_names(const ReadContext& context, VolumeId volume, InodeId inode);

}  // namespace claudefs::meta
