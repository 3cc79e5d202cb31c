#include "access/fuse/detail/revalidations.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr std::size_t kWalksTogether = 8;  // for one recall; each is a thread

}  // namespace

// Linux has applied the reply to a lookup once its thread has returned.
bool Revalidations::collect_walks(RevokedNames& names) {
  for (auto walk = walks_.begin(); walk != walks_.end();) {
    const bool is_needed = names.left.contains(walk->place.name);
    if (walk->of != &names || (is_needed && !walk->walker->has_ended())) {
      ++walk;
      continue;
    }
    if (is_needed && !walk->has_looked_up && !CFS_MUTANT(fuse_walk_counts_without_lookup)) return false;
    names.note_gone(walk->place.name);
    walk = walks_.erase(walk);
  }
  return true;
}

bool Revalidations::start_walks(RevokedNames& names, const fuse_in_header& holder, InodeId root) {
  const auto path = places_.path_of(names.directory, root);
  if (!path) return false;
  std::size_t walking = 0;
  for (auto next = names.left.begin(); next != names.left.end() && walking < kWalksTogether;) {
    const Place place{names.directory, *next++};
    if (dentries_.find(place) == nullptr) {
      // Linux drops a negative dentry without a request, so no walk shows that it is gone.
      if (names.may_be_absent && !CFS_MUTANT(fuse_absent_name_counts_as_gone)) return false;
      names.note_gone(place.name);  // the call that has removed it has ended, since another one has the lock
      continue;
    }
    ++walking;
    if (std::ranges::any_of(walks_,
                            [&](const Walk& walk) { return walk.of == &names && walk.place == place; }))
      continue;
    std::vector<std::string> to = *path;
    to.push_back(place.name);
    walks_.push_back({&names, place, holder, options_.walk_to(std::move(to))});
  }
  return true;
}

void Revalidations::end_walks(const RevokedNames& names) {
  walks_.remove_if([&](const Walk& walk) { return walk.of == &names; });
}

bool Revalidations::restarts_walk(const Request& request) {
  for (Walk& walk : walks_) {
    if (request.header.pid == 0 || walk.walker->thread() != request.header.pid) continue;
    if (request.node() != walk.place.parent) return false;
    if (request.opcode() == FUSE_LOOKUP && request.names[0] == walk.place.name) walk.has_looked_up = true;
    return request.opcode() == FUSE_GETATTR && !walk.has_looked_up && !std::exchange(walk.is_restarted, true);
  }
  return false;
}

std::optional<fuse_in_header> Revalidations::program_of(u32 thread) const {
  for (const Walk& walk : walks_)
    if (thread != 0 && walk.walker->thread() == thread) return walk.program;
  return std::nullopt;
}

}  // namespace claudefs::access::fuse::detail
