#include "meta/detail/cache_index.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/detail/namespace.h"
#include "meta/detail/volumes.h"
#include "meta/names.h"

namespace claudefs::meta {
namespace {

Key cache_rows(VolumeId volume, std::string_view kind) {
  return Key(Table::cache_index).be64(volume.value).text(kind);
}
std::string cache_usage_key(VolumeId volume) { return cache_rows(volume, "u").take(); }
std::string cached_file_key(VolumeId volume, InodeId inode) {
  return cache_rows(volume, "f").be64(inode.value).take();
}
std::string lru_key(VolumeId volume, LruPosition at) {
  return cache_rows(volume, "l").be64(at.used.value).be64(at.inode.value).take();
}
Key cached_name_rows(VolumeId volume, InodeId inode) { return cache_rows(volume, "n").be64(inode.value); }

template <class T>
T decode_cache_row(std::string_view value) {
  Result<T> row = wire::decode<T>(as_bytes(value));
  CFS_CHECK(row.has_value());
  return std::move(*row);
}

bool is_cached_file(const Inode& inode) {
  return is_cache_volume(inode.volume) && inode.type == FileType::regular;
}
u64 cached_bytes(const Inode& inode) { return std::max(inode.allocated_bytes, kCachedFileBytesMin); }

void replace_cached_file(ApplyContext& context, VolumeId volume, std::optional<CachedFile> from,
                         std::optional<CachedFile> to) {
  const CacheUsage before = cache_usage(context, volume);
  CacheUsage usage = before;
  if (from) {
    context.remove(lru_key(volume, from->position));
    if (!to) context.remove(cached_file_key(volume, from->position.inode));
    usage = {usage.files - 1, usage.bytes - from->bytes};
  }
  if (to) {
    context.store(lru_key(volume, to->position), *to);
    context.store(cached_file_key(volume, to->position.inode), *to);
    usage = {usage.files + 1, usage.bytes + to->bytes};
  }
  if (usage == before) return;
  if (usage.files == 0)
    context.remove(cache_usage_key(volume));
  else
    context.store(cache_usage_key(volume), usage);
}

}  // namespace

std::string cache_policy_key(VolumeId volume) { return Key(Table::cache_policy).be64(volume.value).take(); }

std::vector<ReadCachePolicies::Row> cache_policies(const ReadContext& context) {
  std::vector<ReadCachePolicies::Row> rows;
  const std::string table = key_of_table(Table::cache_policy);
  context.scan(table, table, [&](std::string_view key, std::string_view value) {
    rows.push_back({VolumeId{static_cast<u32>(number_in(key, 1))}, decode_cache_row<CachePolicy>(value)});
    return true;
  });
  return rows;
}

// The position has the shard's own stamp, because users can set a file's times to anything.
void index_cached_file(ApplyContext& context, const Inode& before, const Inode& inode) {
  if (!is_cached_file(inode) || !context.keeps_accounts()) return;
  const std::optional<CachedFile> indexed = find_cached_file(context, inode.volume, inode.id);
  if (inode.nlink == 0) return replace_cached_file(context, inode.volume, indexed, std::nullopt);
  const bool is_read = inode.accessed != before.accessed && !CFS_MUTANT(meta_cache_ignores_reads);
  if (!indexed || is_read || inode.data_version != before.data_version ||
      indexed->bytes != cached_bytes(inode))
    replace_cached_file(context, inode.volume, indexed,
                        CachedFile{{context.hlc(), inode.id}, cached_bytes(inode)});
}

void forget_cached_file(ApplyContext& context, const Inode& inode) {
  // Only the purge of a volume removes a file that still has names.
  if (!is_cached_file(inode) || !is_deleted(context, inode.volume)) return;
  replace_cached_file(context, inode.volume, find_cached_file(context, inode.volume, inode.id), std::nullopt);
  std::vector<std::string> keys;
  const std::string prefix = cached_name_rows(inode.volume, inode.id).take();
  context.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    keys.emplace_back(key);
    return true;
  });
  for (std::string& key : keys) context.remove(std::move(key));
}

void count_cached_name(ApplyContext& context, const Inode& parent, const Dentry& entry, i64 count) {
  if (!is_cache_volume(parent.volume) || entry.type != FileType::regular || !context.keeps_accounts()) return;
  const CountCachedName op{parent.volume, {entry.inode, directory_of(parent), parent.id, entry.name}, count};
  if (is_local(context, entry.inode))
    (void)apply_count_cached_name(context, op);
  else if (!CFS_MUTANT(meta_cache_loses_moved_files))
    context.emit(entry.inode.shard(), op);
}

Result<Nothing> apply_count_cached_name(ApplyContext& context, const CountCachedName& op) {
  if (is_deleted(context, op.volume)) return Nothing{};
  std::string key =
      cached_name_rows(op.volume, op.name.inode).be64(op.name.directory.value).text(op.name.name).take();
  CountCachedName sum = op;
  sum.count += context.load<CountCachedName>(key).value_or(CountCachedName()).count;
  if (sum.count == 0)
    context.remove(std::move(key));
  else
    context.store(std::move(key), sum);
  return Nothing{};
}

CacheUsage cache_usage(const ReadContext& context, VolumeId volume) {
  return context.load<CacheUsage>(cache_usage_key(volume)).value_or(CacheUsage());
}

std::optional<CachedFile> find_cached_file(const ReadContext& context, VolumeId volume, InodeId inode) {
  return context.load<CachedFile>(cached_file_key(volume, inode));
}

std::vector<CachedFile> oldest_cached_files(const ReadContext& context, VolumeId volume, LruRange range,
                                            u64 max) {
  std::vector<CachedFile> files;
  if (max == 0 || range.through <= range.after) return files;
  context.scan(cache_rows(volume, "l").take(), lru_key(volume, range.after),
               [&](std::string_view, std::string_view value) {
                 const auto file = decode_cache_row<CachedFile>(value);
                 if (file.position > range.through) return false;
                 if (file.position != range.after) files.push_back(file);
                 return files.size() < max;
               });
  return files;
}

std::vector<CachedName> cached_names(const ReadContext& context, VolumeId volume, InodeId inode) {
  std::vector<CachedName> names;
  const std::string prefix = cached_name_rows(volume, inode).take();
  context.scan(prefix, prefix, [&](std::string_view, std::string_view value) {
    if (auto row = decode_cache_row<CountCachedName>(value); row.count > 0)
      names.push_back(std::move(row.name));
    return true;
  });
  return names;
}

InodeId fragment_for(InodeId directory, const FragmentMap& fragments, std::string_view name) {
  const auto next = std::ranges::upper_bound(fragments, cookie_of(name), {}, &Fragment::first);
  return next == fragments.begin() ? directory : std::prev(next)->inode;
}

std::optional<std::string> cache_index_error(const ReadContext& shard) {
  std::optional<std::string> error;
  std::map<VolumeId, CacheUsage> sums;
  u64 expected_rows = 0, rows = 0;
  const std::string inodes = key_of_table(Table::inode), index = key_of_table(Table::cache_index);
  shard.scan(inodes, inodes, [&](std::string_view, std::string_view value) {
    const auto inode = decode_cache_row<Inode>(value);
    if (!is_cached_file(inode) || inode.nlink == 0) return true;
    const auto file = find_cached_file(shard, inode.volume, inode.id);
    if (!file || !shard.get(lru_key(inode.volume, file->position)) ||
        cached_names(shard, inode.volume, inode.id).size() != inode.nlink)
      error = fmt::format("inode {:#x} or one of its names is not in the LRU index", inode.id);
    ++sums[inode.volume].files;
    sums[inode.volume].bytes += cached_bytes(inode);
    expected_rows += 2 + inode.nlink;
    return !error;
  });
  if (error) return error;
  for (const auto& [volume, sum] : sums)
    if (sum != cache_usage(shard, volume))
      return fmt::format("the usage of cache volume {} is wrong", volume);
  shard.scan(index, index, [&](std::string_view, std::string_view) {
    ++rows;
    return true;
  });
  if (rows != expected_rows + sums.size()) return "the LRU index has rows without a file";
  return std::nullopt;
}

}  // namespace claudefs::meta
