#include "access/fuse/kernel/dentry_table.h"

namespace claudefs::access::fuse::detail {

const Dentry* DentryTable::find(const Place& place) const {
  const auto row = rows_.find(place);
  return row == rows_.end() ? nullptr : &row->second.dentry;
}

std::vector<Place> DentryTable::places_of(InodeId inode) const {
  constexpr std::size_t kMaxPlaces = 8;
  std::vector<Place> places;
  if (const Places* const all = by_inode_.find(inode))
    for (auto at = all->rbegin(); at != all->rend() && places.size() < kMaxPlaces; ++at)
      places.push_back(**at);
  return places;
}

void DentryTable::unindex(const Row& row) {
  Places& places = by_inode_[row.dentry.inode];
  places.erase(row.index);
  if (places.empty()) by_inode_.erase(row.dentry.inode);
}

void DentryTable::set(Place place, const Dentry& dentry) {
  const auto [row, is_new] = rows_.try_emplace(std::move(place));
  const Dentry old = row->second.dentry;
  if (!is_new) unindex(row->second);
  Places& places = by_inode_[dentry.inode];
  row->second = {dentry, places.insert(places.end(), &row->first)};
  row->second.dentry.created_at = old.inode == dentry.inode ? old.created_at : dentry.replied_at;
}

void DentryTable::expire(const Place& place) {
  if (const auto row = rows_.find(place); row != rows_.end()) row->second.dentry.cached_until.reset();
}

std::optional<Dentry> DentryTable::remove(const Place& place) {
  const auto row = rows_.extract(place);
  if (row.empty()) return std::nullopt;
  unindex(row.mapped());
  return row.mapped().dentry;
}

void DentryTable::rename(const Place& from, const Place& to, bool exchange, runtime::Instant now) {
  const std::optional<Dentry> source = remove(from);
  const std::optional<Dentry> target = remove(to);
  if (source) set(to, {source->inode, now, source->cached_until});
  if (target && exchange) set(from, {target->inode, now, target->cached_until});
}

void DentryTable::forget(InodeId inode) {
  const Places* const places = by_inode_.find(inode);
  if (places == nullptr) return;
  for (const Place* const place : *places) rows_.erase(rows_.find(*place));
  by_inode_.erase(inode);
}

}  // namespace claudefs::access::fuse::detail
