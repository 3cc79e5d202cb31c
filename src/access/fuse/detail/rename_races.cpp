#include "access/fuse/detail/rename_races.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

// The kernel starts a dentry's timeout later than we do.
constexpr runtime::Duration kDentryUseMargin = std::chrono::milliseconds(100);
constexpr std::size_t kMaxTrackedThreads = 4096;

// These may arrive when their thread is already in a later system call.
bool may_be_asynchronous(u32 opcode) {
  return opcode == FUSE_RELEASE || opcode == FUSE_RELEASEDIR || opcode == FUSE_READ || opcode == FUSE_WRITE;
}

bool may_be_in_path_walk(u32 opcode) {
  return opcode == FUSE_GETATTR || opcode == FUSE_GETXATTR || opcode == FUSE_READLINK;
}

}  // namespace

RenameRaces::Thread& RenameRaces::track(u32 thread) {
  // Threads end without telling. Evicts the next thread id, which Linux gave out longest ago.
  if (threads_.size() >= kMaxTrackedThreads && !threads_.contains(thread)) {
    auto next = threads_.upper_bound(thread);
    if (next == threads_.end()) next = threads_.begin();
    if (const std::optional<Repeat>& repeat = next->second.repeat) dropped_.erase(repeat->place);
    threads_.erase(next);
  }
  return threads_[thread];
}

RenameRaces::Attempt* RenameRaces::attempt_of(u32 thread, const Place& place) {
  const auto attempt = attempts_.find({thread, place});
  return attempt == attempts_.end() ? nullptr : &attempt->second;
}

// A remote rename invalidates the directory's attributes, so a call that begins later refreshes them first.
// Without a refresh, the thread has stalled in an older call. After one, we must assume a new call: a
// needless restart would use up its only retry.
runtime::Instant RenameRaces::earliest_walk(const Request& lookup) const {
  if (!walks_need_attributes_ || lookup.header.pid == 0) return env_.now();
  const auto sent = attributes_sent_at_.find(lookup.node());
  return sent == attributes_sent_at_.end() ? runtime::Instant{} : sent->second;
}

void RenameRaces::begin(const Request& request) {
  const u32 opcode = request.opcode();
  if (may_be_asynchronous(opcode) || (request.header.pid == 0 && opcode != FUSE_LOOKUP)) return;
  Thread& thread = track(request.header.pid);
  History& history = thread.history;
  // A security module reads the label of an inode as part of its lookup.
  if (opcode == FUSE_GETXATTR && history.looked_up && history.looked_up->dentry.inode == request.node())
    return;
  const std::optional<Repeat> repeat = std::exchange(thread.repeat, std::nullopt);
  if (repeat) dropped_.erase(repeat->place);
  if (opcode != FUSE_LOOKUP) {
    history = {std::nullopt, env_.now(), may_be_in_path_walk(opcode) ? history.restarted_at : std::nullopt};
    return;
  }
  const Place place{request.node(), request.names[0]};
  history.walked_after = std::max(history.walked_after, earliest_walk(request));
  Attempt& attempt = attempts_[{request.header.pid, place}] = {.history = history};
  if (repeat && repeat->place == place)
    attempt.history = repeat->history;
  else if (const auto dropped = dropped_.find(place); dropped != dropped_.end())
    attempt.revalidates = dropped->second;
  else if (const Dentry* dentry = dentries_.find(place))
    attempt.revalidates = *dentry;
}

bool RenameRaces::take_recheck(const Request& request) {
  if (request.opcode() != FUSE_LOOKUP) return false;
  Attempt* attempt = attempt_of(request.header.pid, {request.node(), request.names[0]});
  if (attempt == nullptr || !std::exchange(attempt->needs_recheck, false)) return false;
  attempt->found = {};
  return true;
}

void RenameRaces::finish(const Request& request) {
  if (request.opcode() != FUSE_LOOKUP) return;
  const u32 id = request.header.pid;
  const Place place{request.node(), request.names[0]};
  const auto entry = attempts_.extract({id, place});
  if (entry.empty()) return;
  const Attempt& attempt = entry.mapped();
  const runtime::Instant now = env_.now();
  Thread& thread = track(id);
  thread.history.walked_after = now;
  thread.history.looked_up.reset();
  if (attempt.found != InodeId{}) thread.history.looked_up = Source{place, {attempt.found, now}};
  // Thread 0 stands for many, so another lookup may come before the repeated one.
  if (attempt.restarts && (id != 0 || !attempt.revalidates)) thread.history.restarted_at = now;
  if (!attempt.revalidates || attempt.revalidates->inode == attempt.found) return;
  thread.repeat = Repeat{place, attempt.history};
  if (id != 0) dropped_[place] = *attempt.revalidates;
}

std::optional<Place> RenameRaces::source_of(const Lookup& lookup, const client::Inode& found) {
  Attempt* attempt = attempt_of(lookup.thread, lookup.place);
  if (attempt == nullptr) return std::nullopt;
  attempt->checked_inode = found.id;
  if (CFS_MUTANT(fuse_both_renames_win)) return std::nullopt;
  const bool is_directory = found.type == client::FileType::directory;
  std::vector<Source> sources = cached_sources(lookup, attempt->history, found.id);
  // Checking a hard link costs a lookup. Under a lease, it cannot move before it times out or is invalidated.
  if (!is_directory && found.nlink > 1)
    std::erase_if(sources, [&](const Source& link) {
      return link.dentry.cached_until > env_.now() + kDentryUseMargin;
    });
  if (const std::optional<Source>& last = attempt->history.looked_up; last && last->dentry.inode == found.id)
    sources.push_back(*last);
  std::erase_if(sources, [&](const Source& source) {
    // In this case d_splice_alias() returns ESTALE itself.
    if (is_directory && source.place.parent != lookup.place.parent) return true;
    return source.place == lookup.place || kernel_knows_move(source, lookup.place) ||
           std::ranges::count(attempt->checked_sources, source.place) != 0;
  });
  attempt->needs_recheck = sources.size() > 1;
  if (sources.empty()) return std::nullopt;
  return attempt->checked_sources.emplace_back(sources.back().place);
}

std::vector<RenameRaces::Source> RenameRaces::cached_sources(const Lookup& lookup, const History& history,
                                                             InodeId inode) const {
  const auto may_be_held = [&](const Dentry& dentry) {
    if (!dentry.cached_until || history.walked_after >= *dentry.cached_until + kDentryUseMargin) return false;
    if (!history.restarted_at) return true;
    // Linux restarts a call only once, and its path may have more renamed components.
    return lookup.thread == 0 ? lookup.received_at >= *history.restarted_at + kDentryUseMargin
                              : dentry.replied_at > *history.restarted_at;
  };
  std::vector<Source> sources;
  for (const Place& place : dentries_.places_of(inode))
    if (const Dentry& dentry = *dentries_.find(place); may_be_held(dentry))
      sources.push_back({place, dentry});
  for (const auto& [place, dentry] : dropped_)
    if (dentry.inode == inode && may_be_held(dentry)) sources.push_back({place, dentry});
  return sources;
}

bool RenameRaces::may_hold_elsewhere(InodeId inode, const Place& place) const {
  const auto holds = [&](const History& history) {
    return history.looked_up && history.looked_up->dentry.inode == inode && history.looked_up->place != place;
  };
  for (const auto& [id, thread] : threads_)
    if (holds(thread.history) || (thread.repeat && holds(thread.repeat->history))) return true;
  return std::ranges::any_of(
      dropped_, [&](const auto& dropped) { return dropped.second.inode == inode && dropped.first != place; });
}

// Creating a dentry takes the directory's lock, so any rename that held it before has ended.
bool RenameRaces::kernel_knows_move(const Source& source, const Place& target) const {
  const Dentry* dentry = dentries_.find(target);
  return dentry != nullptr && dentry->inode == source.dentry.inode &&
         dentry->created_at > source.dentry.replied_at && !dropped_.contains(target);
}

void RenameRaces::restart(const Lookup& lookup, const Place& source) {
  dentries_.remove(lookup.place);
  Attempt* attempt = attempt_of(lookup.thread, lookup.place);
  if (attempt == nullptr) return;
  attempt->restarts = true;
  attempt->needs_recheck = false;
  attempt->found = {};
  // We cannot recognize the retry of thread 0, which must not fail again.
  if (lookup.thread == 0 && !attempt->revalidates) dentries_.expire(source);
}

void RenameRaces::found(const Lookup& lookup, InodeId inode) {
  Attempt* attempt = attempt_of(lookup.thread, lookup.place);
  if (attempt == nullptr) return;
  attempt->found = inode;
  // The name was replaced while the handler waited.
  if (inode != attempt->checked_inode) attempt->needs_recheck = true;
}

void RenameRaces::reset(u32 thread) {
  if (thread != 0) track(thread).history.restarted_at.reset();
}

}  // namespace claudefs::access::fuse::detail
