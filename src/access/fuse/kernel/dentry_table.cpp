#include "access/fuse/kernel/dentry_table.h"

namespace claudefs::access::fuse::detail {

const Dentry* DentryTable::find(const Place& place) const {
  const auto row = rows_.find(place);
  return row == rows_.end() ? nullptr : &row->second.dentry;
}

std::vector<Place> DentryTable::places_of(InodeId inode) const {
  constexpr std::size_t kMaxPlaces = 8;
  std::vector<Place> places;
  auto [first, at] = by_inode_.equal_range(inode);
  while (at != first && places.size() < kMaxPlaces) places.push_back(*(--at)->second);
  return places;
}

void DentryTable::set(Place place, const Dentry& dentry) {
  const auto [row, is_new] = rows_.try_emplace(std::move(place));
  const Dentry old = row->second.dentry;
  if (!is_new) by_inode_.erase(row->second.index);
  row->second = {dentry, by_inode_.emplace(dentry.inode, &row->first)};
  row->second.dentry.created_at = old.inode == dentry.inode ? old.created_at : dentry.replied_at;
}

void DentryTable::expire(const Place& place) {
  if (const auto row = rows_.find(place); row != rows_.end()) row->second.dentry.cached_until.reset();
}

std::optional<Dentry> DentryTable::remove(const Place& place) {
  const auto row = rows_.extract(place);
  if (row.empty()) return std::nullopt;
  by_inode_.erase(row.mapped().index);
  return row.mapped().dentry;
}

void DentryTable::rename(const Place& from, const Place& to, bool exchange, runtime::Instant now) {
  const std::optional<Dentry> source = remove(from);
  const std::optional<Dentry> target = remove(to);
  if (source) set(to, {source->inode, now, source->cached_until});
  if (target && exchange) set(from, {target->inode, now, target->cached_until});
}

void DentryTable::forget(InodeId inode) {
  const auto [first, end] = by_inode_.equal_range(inode);
  for (auto at = first; at != end; ++at) rows_.erase(rows_.find(*at->second));
  by_inode_.erase(first, end);
}

}  // namespace claudefs::access::fuse::detail
