// A rename carries a dentry's timeout to a name that no lease may cover, and its invalidation can run only
// after the rename has returned. This guards the name in between: docs/architecture/kernel.md.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "access/fuse/kernel/dentry_table.h"
#include "client/file_system.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse::detail {

class RenamedDentries {
 public:
  RenamedDentries(runtime::Env& env, client::FileSystem& fs, const DentryTable& dentries,
                  const DirectoryPlaces& places)
      : env_(env), fs_(fs), dentries_(dentries), places_(places), changed_(env.executor()) {}

  // Both return at once. `name` calls begin_invalidation() before that.
  struct Invalidators {
    std::function<void(const Place&)> name;
    std::function<void(InodeId)> attributes;
  };
  void set_invalidators(Invalidators invalidators) { invalidate_ = std::move(invalidators); }

  // One dentry that a rename moves. An exchange has two.
  struct Move {
    Place from, to;
    client::Caller caller;
    u32 thread = 0;  // 0 once it has walked the directory again
    bool invalidating = false;
    InodeId inode{};
    runtime::Instant expires_at{};
  };
  using MovePtr = std::shared_ptr<Move>;
  MovePtr begin_move(Move move);
  // Call this after the dentry table is updated, and before the reply.
  void end_rename(const std::vector<MovePtr>& moves, bool succeeded);
  void remove(const Place& place);

  // Returns the move in progress to `place`, if any, for end_invalidation().
  MovePtr begin_invalidation(const Place& place);
  void end_invalidation(const MovePtr& move);

  // If so, the kernel must not cache the directory's attributes, and a GETATTR must await validate().
  bool guards(InodeId directory) const;
  // Returns when no guarded name is stale for a system call that began before this one.
  runtime::Task<void> validate(InodeId directory, u32 thread);
  runtime::Task<void> drain();
  bool may_cache_name(bool of_directory) const {
    return env_.now() >= (of_directory ? cache_directories_from_ : cache_files_from_);
  }

 private:
  bool is_guarded(const MovePtr& move) const;
  // Returns false on timeout.
  runtime::Task<bool> wait_until_unguarded(MovePtr move, runtime::Instant deadline);

  runtime::Env& env_;
  client::FileSystem& fs_;
  const DentryTable& dentries_;
  const DirectoryPlaces& places_;
  Invalidators invalidate_;
  std::map<Place, MovePtr> in_progress_, guarded_;  // by target
  runtime::Instant cache_files_from_{}, cache_directories_from_{};
  runtime::Condition changed_;
};

}  // namespace claudefs::access::fuse::detail
