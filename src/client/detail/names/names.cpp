#include "client/detail/names/names.h"

#include "base/probe.h"
#include "meta/names.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr int kLooksMost = 24;  // gives up on a directory that is split and merged all the time

}  // namespace

Names::Asked Names::aim(InodeId directory, const std::string& name) const {
  return {directory, fragments_.place_of(directory, name), name.empty() ? 0 : meta::cookie_of(name)};
}

Task<Result<bool>> Names::look_again(Error error, int attempt, Asked one, Asked other) {
  const bool is_of_fragment = one.place != one.directory || other.place != other.directory;
  const bool gone = error.code == Errc::stale && is_of_fragment;
  if (attempt >= kLooksMost || (error.code != Errc::moved && !gone)) co_return false;
  CFS_PROBE(client_name_moved, "a name is looked for where it is not any more");
  if (attempt > 2) co_await common_.env.executor().sleep(attempt * 2ms);
  bool differs = false;
  for (const Asked* asked : {&one, &other}) {
    if (asked->directory == InodeId{}) continue;
    co_await ask_fragments(asked->directory);
    differs = differs || fragments_.place_at(asked->directory, asked->cookie) != asked->place;
  }
  // If the name's place has not changed, the directory itself is gone, and another try would not help.
  co_return differs || error.code == Errc::moved;
}

Task<Result<meta::ReadFragments::Reply>> Names::ask_fragments(InodeId directory) {
  const u64 started = leases_.now();
  const meta::ReadFragments::Reply reply =
      co_await session_.ask(directory.shard(), meta::ReadFragments(directory));
  leases_.learn_attributes(started, reply.inode);
  leases_.learn_fragments(started, directory, reply.fragments);
  fragments_.learn(directory, reply.fragments);
  co_return reply;
}

void Names::remember(InodeId parent, const std::string& name, InodeId inode) {
  known_.put({parent, name}, inode, 1);
  note_link(inode, {parent, name});
}

std::optional<Names::Link> Names::last_link_of(InodeId inode) const {
  const auto& [known, link] = links_[inode.value % links_.size()];
  return known == inode ? std::optional(link) : std::nullopt;
}

void Names::forget(InodeId parent, const std::string& name) { known_.erase({parent, name}); }

Task<InodeId> Names::last_known(InodeId parent, std::string name) {
  if (const InodeId* const known = known_.find({parent, name})) co_return *known;
  meta::Lookup lookup;
  lookup.parent = parent;
  lookup.name = name;
  const auto found = co_await ask(std::move(lookup), &meta::Lookup::parent, std::move(name)).result();
  co_return found && found->reply ? found->reply->inode.id : InodeId{};
}

}  // namespace claudefs::client
