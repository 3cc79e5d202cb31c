#include "access/fuse/detail/moved_directories.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

// A second try follows at once, unless the thread gets no processor.
constexpr runtime::Duration kSecondTryWithin = std::chrono::seconds(1);
// The walk may need a lock that the waiting request holds, so the wait must end.
constexpr runtime::Duration kSettleWithin = std::chrono::seconds(2);
constexpr runtime::Duration kGiveWayFor = std::chrono::milliseconds(20);
constexpr runtime::Duration kAskWalkerEvery = std::chrono::microseconds(250);

}  // namespace

void MovedDirectories::add(InodeId directory) {
  if (options_.walk_to) unsettled_.insert(directory);
}

bool MovedDirectories::note_lookup(u32 thread, InodeId directory, const Place& place) {
  // Thread 0 stands for all threads that this process cannot see.
  if (!unsettled_.contains(directory) || thread == 0 || program_of(thread)) return false;
  first_tries_[thread] = {directory, place, env_.now() + kSecondTryWithin};
  return true;
}

bool MovedDirectories::must_be_asked_for(const client::Inode& inode) const {
  if (!changers_.empty() && inode.type == client::FileType::directory) return true;
  return std::ranges::any_of(first_tries_,
                             [&](const auto& one) { return one.second.place.parent == inode.id; });
}

std::optional<InodeId> MovedDirectories::take_second_try(const Request& request) {
  std::erase_if(first_tries_, [&](const auto& one) { return one.second.expires <= env_.now(); });
  const auto entry = first_tries_.extract(request.header.pid);
  if (entry.empty()) return std::nullopt;
  const FirstTry& first = entry.mapped();
  // Linux would make the walk wait for this lookup.
  if (request.opcode() == FUSE_LOOKUP && Place{request.node(), request.names[0]} == first.place)
    return std::nullopt;
  if (CFS_MUTANT(fuse_second_try_at_once)) return std::nullopt;
  return first.directory;
}

runtime::Task<void> MovedDirectories::settle(InodeId directory, InodeId root, fuse_in_header program) {
  while (walks_.contains(directory)) co_await env_.executor().sleep(kAskWalkerEvery);
  if (!unsettled_.contains(directory)) co_return;
  const std::optional<Place> place = places_.of(directory);
  if (std::optional<std::vector<std::string>> path = places_.path_of(directory, root)) {
    const Walk& walk = walks_[directory] = {options_.walk_to(std::move(*path)), program};
    const runtime::Instant deadline = env_.now() + kSettleWithin;
    while (!walk.walker->has_ended() && env_.now() < deadline)
      co_await env_.executor().sleep(kAskWalkerEvery);
    walks_.erase(directory);
    if (walks_.empty()) changers_.clear();
  }
  // It may have been moved once more meanwhile.
  if (places_.of(directory) == place) unsettled_.erase(directory);
}

bool MovedDirectories::note_change(const Request& request) {
  if (walks_.empty() || request.names.empty() || !is_about_directory(request)) return false;
  if (request.opcode() == FUSE_LOOKUP || request.opcode() == FUSE_GETXATTR) return false;
  changers_.insert(request.header.pid);
  return true;
}

bool MovedDirectories::take_question_after_change(const Request& request) {
  return !changers_.empty() && request.opcode() == FUSE_GETATTR && is_about_directory(request) &&
         changers_.erase(request.header.pid) != 0;
}

runtime::Task<void> MovedDirectories::give_way() {
  const runtime::Instant deadline = env_.now() + kGiveWayFor;
  while (!walks_.empty() && env_.now() < deadline) co_await env_.executor().sleep(kAskWalkerEvery);
}

bool MovedDirectories::is_about_directory(const Request& request) const {
  return request.header.nodeid == FUSE_ROOT_ID || places_.of(request.node());
}

std::optional<fuse_in_header> MovedDirectories::program_of(u32 thread) const {
  for (const auto& [directory, walk] : walks_)
    if (thread != 0 && walk.walker->thread() == thread) return walk.program;
  return std::nullopt;
}

}  // namespace claudefs::access::fuse::detail
