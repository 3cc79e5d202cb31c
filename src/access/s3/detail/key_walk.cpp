#include "access/s3/detail/key_walk.h"

#include <algorithm>

#include "access/s3/detail/mirror.h"

namespace claudefs::access::s3 {
namespace {

constexpr meta::Access kMayList = meta::kMayRead | meta::kMayExecute;

// A directory of the bucket, its mirror, or both. The walk reads the mirror if there is one.
struct WalkedDirectory {
  std::string base;  // the prefix of its keys
  std::optional<Inode> live, mirror;
  bool is_closed = false;  // as in Mirror
  const Inode& guard() const { return live ? *live : *mirror; }
};

struct KeyWalk {
  const OpenBucket& bucket;
  const KeyFilter& filter;
  Freshness freshness;
  std::string lowest;
  std::size_t count;
  std::set<std::string>* unreadable;
  std::vector<ListedKey> found;

  void emit(const WalkedDirectory& directory, const std::string& key, InodeId file = {}) {
    if (key < lowest) return;
    const std::optional<std::string> common = filter.common_prefix_of(key);
    // The history checks each version of a key, but nothing would check a prefix.
    if (!common || !directory.is_closed)
      found.push_back({common.value_or(key), common.has_value(), common ? InodeId{} : file});
    lowest = filter.successor(key);
  }

  Task<Result<void>> walk(WalkedDirectory directory) {
    const std::string& base = directory.base;
    if (!directory.mirror && !base.empty()) emit(directory, base);
    const auto& listed = directory.mirror ? *directory.mirror : *directory.live;
    const Result<NameCache::Names> sorted =
        co_await bucket.context.names.get(bucket.files(), listed, directory.mirror.has_value(), freshness)
            .result();
    if (!sorted) co_return ignoring(sorted, Errc::stale, Errc::not_found);
    const bool is_current = !directory.mirror && (*sorted)->is_current(*directory.live, freshness.request);
    for (std::string from; found.size() < count;) {
      if (lowest.starts_with(base)) {
        const std::string rest = lowest.substr(base.size());
        const std::size_t slash = rest.find('/');
        from = std::max(from, slash == rest.npos ? rest : rest.substr(0, slash + 1));
      } else if (lowest > base) {
        break;
      }
      const std::optional<SortedName> next = (*sorted)->first_from(from);
      if (!next || !(base + next->name).starts_with(filter.prefix)) break;
      if (next->name.ends_with('/'))
        co_await descend(directory, next->name.substr(0, next->name.size() - 1));
      else
        emit(directory, base + next->name, is_current ? next->file : InodeId{});
      from = next->name + '\0';
    }
    co_return Result<void>();
  }

  Task<Result<void>> descend(const WalkedDirectory& parent, std::string name) {
    WalkedDirectory child{.base = parent.base + name + "/", .is_closed = parent.is_closed};
    if (parent.mirror) {
      child.mirror = co_await bucket.lookup(parent.mirror->id, name);
      if (!child.mirror || !has_subdirectories(*child.mirror)) co_return Result<void>();
    }
    if (filter.common_prefix_of(child.base)) {
      emit(parent, child.base);
      co_return Result<void>();
    }
    if (parent.live) child.live = co_await bucket.lookup(parent.live->id, name);
    if (child.live && child.live->type != FileType::directory) child.live.reset();
    if (!child.live && !child.mirror) co_return Result<void>();
    if (child.mirror) child.mirror = co_await effective_mirror(bucket.files(), *child.mirror, child.live);
    const Result<void> allowed = co_await bucket.check_access(child.guard(), kMayList).result();
    if (unreadable != nullptr && failed_with(allowed, Errc::access_denied)) unreadable->insert(child.base);
    if (!allowed) co_return ignoring(allowed, Errc::access_denied, Errc::stale);
    if (child.live && child.mirror && !co_await bucket.may(*child.mirror, kMayList))
      child.is_closed |= co_await is_outdated(bucket.files(), *child.mirror, *child.live);
    co_return co_await walk(std::move(child)).result();
  }
};

}  // namespace

std::optional<std::string> KeyFilter::common_prefix_of(const std::string& key) const {
  if (delimiter.empty() || !key.starts_with(prefix)) return std::nullopt;
  const std::size_t at = key.find(delimiter, prefix.size());
  return at == key.npos ? std::nullopt : std::optional(key.substr(0, at + delimiter.size()));
}

std::string KeyFilter::successor(std::string marker) const {
  if (marker.empty()) return marker;
  const std::optional<std::string> common = common_prefix_of(marker);
  // No name has over 255 bytes, so every key in the common prefix sorts before this.
  return common ? *common + std::string(meta::kNameMax + 1, '\xff') : marker + '\0';
}

Task<Result<const Location*>> NearbyDirectories::of(const OpenBucket& bucket, ListedKey listed) {
  if (listed.is_prefix) listed.key.pop_back();
  const std::string base = listed.key.substr(0, listed.key.rfind('/') + 1);
  const Location* last = located_.empty() ? nullptr : &located_.back();
  if (last != nullptr && last->key == base) co_return last;
  Result<Location> located = co_await locate(bucket, base, last).result();
  co_await ignoring(located, Errc::access_denied, Errc::stale);  // the lookup of the key meets these again
  co_return located ? &located_.emplace_back(std::move(*located)) : last;
}

Task<Result<std::vector<ListedKey>>> walk_keys(const OpenBucket& bucket, KeyFilter filter,
                                               Freshness freshness, std::string lowest, std::size_t count,
                                               bool with_history, std::set<std::string>* unreadable) {
  std::vector<ListedKey> keys;
  WalkedDirectory start{.base = filter.prefix.substr(0, filter.prefix.rfind('/') + 1)};
  const std::string base = start.base.empty() || check_key(start.base) ? start.base : "";
  const Location at = co_await locate(bucket, base);
  if (at.key != start.base) co_return keys;
  lowest = std::max(lowest, filter.prefix);
  if (at.has_parents()) {
    start.live = at.directories.back();
    co_await bucket.check_access(start.guard(), kMayList);
    KeyWalk live{bucket, filter, freshness, lowest, count, unreadable};
    co_await live.walk(start);
    keys = std::move(live.found);
  }
  if (!with_history) co_return keys;
  const Mirror mirror = co_await find_mirror(bucket, at);
  if (mirror.directories.size() <= at.parents.size()) co_return keys;
  start.mirror = mirror.directories.back();
  start.is_closed = mirror.is_closed;
  co_await bucket.check_access(start.guard(), kMayList);
  KeyWalk archived{bucket, filter, freshness, lowest, count, unreadable};
  co_await archived.walk(start);
  std::vector<ListedKey> merged;
  const auto order = [](const ListedKey& each) { return std::tie(each.key, each.is_prefix); };
  std::ranges::set_union(keys, archived.found, std::back_inserter(merged), {}, order, order);
  merged.resize(std::min(merged.size(), count));
  co_return merged;
}

}  // namespace claudefs::access::s3
