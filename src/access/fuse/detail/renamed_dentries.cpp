#include "access/fuse/detail/renamed_dentries.h"

#include "access/fuse/kernel/names.h"
#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr runtime::Duration kRenamerYields = std::chrono::milliseconds(20);
constexpr runtime::Duration kUncachedAfterStall = std::chrono::seconds(60);

}  // namespace

RenamedDentries::MovePtr RenamedDentries::begin_move(Move move) {
  const auto shared = std::make_shared<Move>(std::move(move));
  return in_progress_[shared->to] = shared;
}

void RenamedDentries::end_rename(const std::vector<MovePtr>& moves, bool succeeded) {
  for (const MovePtr& move : moves) {
    // The pending invalidation of the old name will miss the dentry.
    if (succeeded && !move->invalidating && guarded_.contains(move->from)) invalidate_.name(move->to);
    // The rename of a killed thread goes on without the lock, so a newer one may have the same target.
    if (const auto at = in_progress_.find(move->to); at != in_progress_.end() && at->second == move)
      in_progress_.erase(at);
  }
  if (!succeeded) return;
  remove(moves.front()->from);
  remove(moves.front()->to);
  for (const MovePtr& move : moves) {
    if (!move->invalidating) continue;
    if (const Dentry* dentry = dentries_.find(move->to)) move->inode = dentry->inode;
    move->expires_at = env_.now() + kMaxNameTimeout + kJiffyRounding;
    guarded_[move->to] = move;
    // Newer kernels keep a directory's mode and owner across a rename, which is all that a path walk needs.
    invalidate_.attributes(move->to.parent);
  }
}

void RenamedDentries::remove(const Place& place) {
  if (guarded_.erase(place) != 0) changed_.notify_all();
}

RenamedDentries::MovePtr RenamedDentries::begin_invalidation(const Place& place) {
  const auto at = in_progress_.find(place);
  if (at == in_progress_.end()) return nullptr;
  at->second->invalidating = true;
  return at->second;
}

void RenamedDentries::end_invalidation(const MovePtr& move) {
  if (move == nullptr) return;
  move->invalidating = false;
  if (is_guarded(move)) remove(move->to);
}

bool RenamedDentries::is_guarded(const MovePtr& move) const {
  const auto at = guarded_.find(move->to);
  return at != guarded_.end() && at->second == move;
}

bool RenamedDentries::guards(InodeId directory) const {
  const auto at = guarded_.lower_bound({directory, {}});
  return at != guarded_.end() && at->first.parent == directory;
}

runtime::Task<bool> RenamedDentries::wait_until_unguarded(MovePtr move, runtime::Instant deadline) {
  while (is_guarded(move) && env_.now() < deadline) co_await changed_.wait_until(deadline);
  co_return !is_guarded(move);
}

// The caller may hold the lock that the invalidation needs, so it waits long only for a name that is stale.
runtime::Task<void> RenamedDentries::validate(InodeId directory, u32 thread) {
  std::vector<MovePtr> moves;
  for (auto at = guarded_.lower_bound({directory, {}}); at != guarded_.end() && at->first.parent == directory;
       ++at)
    moves.push_back(at->second);
  for (const MovePtr& move : moves) {
    // Only an optimization: saves the lookup, and keeps the renaming thread from retaking the lock first.
    if (thread != 0 && move->thread == thread) {
      move->thread = 0;
      co_await wait_until_unguarded(move, env_.now() + kRenamerYields);
    }
    if (!is_guarded(move) || env_.now() >= move->expires_at) continue;
    const Result<client::Inode> found = co_await fs_.lookup(directory, move->to.name, move->caller).result();
    if ((found && found->id == move->inode) || CFS_MUTANT(fuse_renamed_name_stays_cached)) continue;
    if (co_await wait_until_unguarded(move, move->expires_at)) continue;
    remove(move->to);
    // A dentry without a timeout needs no invalidation, so the stall cannot repeat meanwhile.
    (places_.of(move->inode) ? cache_directories_from_ : cache_files_from_) =
        env_.now() + kUncachedAfterStall;
    log::info("fuse", "a call waited for a renamed entry to expire; name caching is reduced for a minute",
              {log::kv("directory", directory)});
  }
}

runtime::Task<void> RenamedDentries::drain() {
  for (const auto& entry : std::map(guarded_))
    co_await wait_until_unguarded(entry.second, entry.second->expires_at);
}

}  // namespace claudefs::access::fuse::detail
