// A cache above the client, such as a kernel's, that relies on the client's leases.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/types.h"
#include "meta/range_lease.h"
#include "runtime/env.h"
#include "runtime/task.h"

namespace claudefs::client {

class State;

// What this process had of a lease that is recalled. The leader also counts on those of its predecessor.
enum class Recalled : u8 { not_held, held, held_with_names };

// The client calls these. The defaults are those of a cache that holds nothing.
class ExternalCache {
 public:
  virtual ~ExternalCache() = default;

  virtual bool needs_lease(InodeId) const { return false; }  // if not, an idle lease may just end
  // Another client is about to change the inode. The lease lasts until this has returned, so it must not wait
  // for a request of the cache's own user.
  virtual runtime::Task<void> revoke(InodeId, Recalled) { co_return; }
  // The servers are about to split this fragment, and then to recall its directory.
  virtual runtime::Task<void> prepare_split(InodeId) { co_return; }
  // After a crash: for the dead process's leases, which this one does not know.
  virtual runtime::Task<void> revoke_inherited_attributes() { co_return; }
  virtual runtime::Task<void> revoke_inherited_names() { co_return; }
  virtual void on_lease_end(InodeId) {}
  virtual void on_session_end() {}
  virtual void on_own_change(InodeId) {}  // of its attributes, which the cache may not have made
  virtual void on_rename(const RenameRequest&) {}
  // Waits until the calls above have taken effect.
  virtual runtime::Task<void> catch_up() { co_return; }

  virtual bool has_content(InodeId) const { return false; }
  // Ends when all changed content has come back through CacheAccess::write_back().
  virtual runtime::Task<void> drop_content(InodeId) { co_return; }
};

// The leases that cover an answer, and their remaining time. What is in a snapshot needs none.
struct LeaseCover {
  std::vector<InodeId> leases;
  runtime::Duration remaining{0};
};

struct OpenFileState {
  Inode attributes;  // the newest that this client knows
  u32 handles = 0, writers = 0;
};

// Whole pages that a cache has changed in place. With neither `base` nor `is_current`, it is a plain write.
struct CachedWrite {
  HandleId handle;
  u64 offset = 0;
  Buffer data;
  // The pages as the cache got them. Only the bytes that differ are written.
  std::optional<Buffer> base = {};
  // Instead of that: true for as long as the file has those bytes.
  std::function<bool()> is_current = {};
};

// The part of an extent in [begin, end), which it must overlap. An inline one may lack its trailing zeros.
meta::Extent clip_extent(const meta::Extent& extent, u64 begin, u64 end);

// FileSystem::caching(): what such a cache needs of the client.
class CacheAccess {
 public:
  template <class T>
  using Task = runtime::Task<T>;
  explicit CacheAccess(State& state) : state_(state) {}

  void attach(ExternalCache* cache);  // null: none

  // Call these for an answer that the cache may keep. `inode` 0 says that there is no such name.
  LeaseCover cover_attributes(InodeId inode);
  LeaseCover cover_name(InodeId parent, const std::string& name, InodeId inode);
  InodeId place_of(InodeId parent, const std::string& name) const;  // the directory, or its fragment
  std::vector<InodeId> fragments_of(InodeId directory) const;
  bool covers_own_change(InodeId place) const;  // a lease that is older than this client's last change
  // Call it after making a name without the cache's knowledge, since this client's changes recall no lease of
  // its own.
  Task<void> revoke_name(InodeId parent, std::string name);

  std::optional<OpenFileState> open_file(InodeId inode) const;  // nothing without handles, or in a snapshot
  // True if the size can change from `size` only through this client, or after a recall.
  bool is_size_leased(InodeId inode, u64 size) const;
  bool is_version_leased(InodeId inode, u64 data_version) const;  // likewise
  std::optional<u64> seen_version(InodeId inode) const;  // at the last open, and after own changes since
  bool is_direct(HandleId handle) const;                 // OpenFlags::past_cache
  // Makes open_file() current. Returns false at once if the handle cannot read.
  Task<Result<bool>> revalidate(HandleId handle);

  // The content of an open file from `range.offset` on, as of the return, with its buffered bytes. It covers
  // at least one byte. Holes are inline extents without bytes. Errors: unavailable, during a replay.
  Task<Result<std::vector<meta::Extent>>> extents(InodeId inode, meta::ByteRange range);
  Task<Result<Buffer>> read(meta::Extent extent);
  // Keeps the chunks for five minutes, even if no file refers to them any more.
  Task<Result<void>> pin(std::vector<meta::Extent> extents);

  // Returns false, without an effect, if `is_current` cannot be relied on: then pass `base`. With either, the
  // file grows only if another client truncates it during the call.
  Task<Result<bool>> write_back(CachedWrite write);
  // The cache's changes to the file may undo another client's. Until it has dropped them, write_back() keeps
  // them for lost+found, and the file's handles report an error.
  void reject_changes(InodeId inode);

 private:
  State& state_;
};

}  // namespace claudefs::client
