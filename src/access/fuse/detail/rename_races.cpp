#include "access/fuse/detail/rename_races.h"

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

// Covers the time from the kernel's use of a cached dentry to the arrival of that thread's next request.
constexpr runtime::Duration kDentryUseMargin = std::chrono::milliseconds(100);
constexpr std::size_t kMaxTrackedThreads = 4096;

}  // namespace

std::optional<Place> RenameRaces::source_of(const Lookup& lookup, const client::Inode& found) const {
  if (CFS_MUTANT(fuse_both_renames_win, "fuse: two mounts both succeed with one rename")) return std::nullopt;
  const bool is_directory = found.type == client::FileType::directory;
  std::optional<Source> source = looked_up_source(lookup, found.id);
  if (!source && (is_directory || found.nlink == 1)) source = cached_source(lookup, found.id);
  if (!source) return std::nullopt;
  // In this case d_splice_alias() returns ESTALE itself.
  if (is_directory && source->place.parent != lookup.place.parent) return std::nullopt;
  const Dentry* target = dentries_.find(lookup.place);
  const bool kernel_knows_move =
      target != nullptr && target->inode == found.id && target->replied_at > source->replied_at;
  return kernel_knows_move ? std::nullopt : std::optional(source->place);
}

std::optional<RenameRaces::Source> RenameRaces::looked_up_source(const Lookup& lookup, InodeId inode) const {
  const auto last = last_lookups_.find(lookup.thread);
  if (last == last_lookups_.end() || last->second.inode != inode || last->second.place == lookup.place)
    return std::nullopt;
  return last->second;
}

std::optional<RenameRaces::Source> RenameRaces::cached_source(const Lookup& lookup, InodeId inode) const {
  // Linux restarts a call only once, and its path may have more renamed components.
  const auto restarted = restarted_at_.find(lookup.thread);
  if (restarted != restarted_at_.end() && lookup.received_at < restarted->second + kDentryUseMargin)
    return std::nullopt;
  for (const Place& place : dentries_.places_of(inode)) {
    if (place == lookup.place) continue;
    const Dentry& dentry = *dentries_.find(place);
    if (dentry.cached_until && lookup.received_at < *dentry.cached_until + kDentryUseMargin)
      return Source{place, inode, dentry.replied_at};
  }
  return std::nullopt;
}

void RenameRaces::restart(const Lookup& lookup, const Place& source) {
  // An error in a revalidation only drops the dentry. The lookup that follows must fail too.
  if (dentries_.remove(lookup.place)) return;
  reset(lookup.thread);
  dentries_.expire(source);
  const runtime::Instant now = env_.now();
  std::erase_if(restarted_at_, [&](const auto& entry) { return entry.second + kDentryUseMargin < now; });
  restarted_at_[lookup.thread] = now;
}

void RenameRaces::found(const Lookup& lookup, InodeId inode) {
  // Threads end without telling. Evicts the next thread id, which Linux gave out longest ago.
  if (last_lookups_.size() >= kMaxTrackedThreads) {
    const auto next = last_lookups_.upper_bound(lookup.thread);
    last_lookups_.erase(next == last_lookups_.end() ? last_lookups_.begin() : next);
  }
  last_lookups_[lookup.thread] = {lookup.place, inode, env_.now()};
}

}  // namespace claudefs::access::fuse::detail
