#include "access/fuse/detail/sqlite_wal.h"

#include <algorithm>

#include "base/log.h"

namespace claudefs::access::fuse::detail {
namespace sqlite_wal {
namespace {

// A process has a read lock on both of these for as long as it uses the WAL.
constexpr u64 kSharedFirst = 0x4000'0002, kSharedLast = kSharedFirst + 509;  // of the database
constexpr u64 kIndexInUse = 128;                                             // of DATABASE-shm

constexpr std::string_view kMagic{"SQLite format 3\0", 16};
constexpr u64 kReadVersionOffset = 19;
constexpr char kWalVersion = 2;

// Each mount marks a file with a read lock on one byte strictly between these.
constexpr u64 kMarkersFirst = u64{1} << 62, kMarkersLast = INT64_MAX;

// SQLite holds its PENDING byte during this request, so the journal mode cannot change meanwhile.
Task<Result<bool>> is_wal_database(client::FileSystem& fs, client::HandleId handle) {
  const client::ReadResult got = co_await fs.read(handle, 0, kReadVersionOffset + 1);
  std::string header;
  for (const Buffer& piece : got.pieces) header += piece.text();
  co_return header.size() > kReadVersionOffset&& header.starts_with(kMagic) &&
      header[kReadVersionOffset] == kWalVersion;
}

bool is_wal_index(const Context& context, InodeId inode) {
  return std::ranges::any_of(context.dentries.places_of(inode),
                             [](const Place& place) { return place.name.ends_with("-shm"); });
}

// One request for such a lock. All further locks have its owner, so they end when SQLite unlocks or closes
// the file.
class Admission {
 public:
  Admission(Context& context, client::HandleId handle, client::Lock wanted)
      : fs_(context.fs),
        handle_(handle),
        wanted_(wanted),
        marker_(kMarkersFirst + 1 + context.random_id % (kMarkersLast - kMarkersFirst - 1)) {}

  // Returns the lock of another client that uses the database. If there is none, the file is marked.
  Task<Result<std::optional<client::Lock>>> mark(bool is_database) {
    const std::optional<client::Lock> user =
        co_await fs_.test_lock(handle_, exclusive(wanted_.start, wanted_.end));
    if (user && co_await is_of_other_client(*user)) co_return user;
    if (is_database) {  // SQLite itself begins with a write lock on the index
      if (!user) co_await revoke_suspended_markers();
      co_await unmark();  // also after a dead process has served this request in part
    }
    // Of two mounts that mark first and look then, at least one sees the other.
    client::Lock marker = exclusive(marker_, marker_);
    marker.exclusive = false;
    if (!co_await fs_.set_lock(handle_, marker)) co_return marker;
    co_return co_await find_other_marker().result();
  }

  Task<Result<void>> unmark() { return fs_.unlock(handle_, exclusive(kMarkersFirst, kMarkersLast)); }

 private:
  // test_lock() shows the pid only of this session's locks, so with one that is not 0 it tells them apart.
  client::Lock exclusive(u64 start, u64 end) const {
    return {.owner = wanted_.owner,
            .exclusive = true,
            .start = start,
            .end = end,
            .pid = std::max(wanted_.pid, 1U)};
  }

  // A caller in another PID namespace has the pid 0 too, but an owner's lock is never in its own way.
  Task<Result<bool>> is_of_other_client(client::Lock lock) {
    if (lock.pid != 0) co_return false;
    lock.exclusive = true;
    const std::optional<client::Lock> again = co_await fs_.test_lock(handle_, lock);
    co_return again && again->owner == lock.owner;
  }

  // The locks of a mount that is cut off are invisible, and return with it unless a conflicting one was
  // granted. If these are refused, another process is doing the same, or there is a marker to find.
  Task<Result<void>> revoke_suspended_markers() {
    (void)co_await fs_.set_lock(handle_, exclusive(kMarkersFirst, marker_ - 1));
    (void)co_await fs_.set_lock(handle_, exclusive(marker_ + 1, kMarkersLast));
    co_return Result<void>();
  }

  // Skips this session's markers: there is one for each process that has served the mount.
  Task<Result<std::optional<client::Lock>>> find_other_marker() {
    for (u64 from = kMarkersFirst; from <= kMarkersLast;) {
      const std::optional<client::Lock> found =
          co_await fs_.test_lock(handle_, exclusive(from, kMarkersLast));
      if (!found || found->pid == 0) co_return found;
      from = found->end + 1;
    }
    co_return std::nullopt;
  }

  client::FileSystem& fs_;
  client::HandleId handle_;
  client::Lock wanted_;
  u64 marker_;
};

Task<void> log_refusal(Context& context, InodeId inode, client::Lock other) {
  const client::Lock range{.exclusive = true, .start = other.start, .end = other.end};
  const std::string holder = (co_await context.fs.name_lock_holder(inode, range).result()).value_or("");
  const std::vector<Place> places = context.dentries.places_of(inode);
  log::warn(
      "fuse",
      "an SQLite database in WAL mode is open on another mount: use it on one machine, or run "
      "`PRAGMA journal_mode=DELETE` there",
      {log::kv("mount", holder.empty() ? "unknown" : holder),
       log::kv("file", places.empty() ? "unknown" : places.front().name), log::kv("inode", inode.value)});
}

Task<Result<bool>> set_guarded_lock(Context& context, InodeId inode, client::HandleId handle,
                                    client::Lock lock, bool is_database) {
  if (is_database && !co_await is_wal_database(context.fs, handle))
    co_return co_await context.fs.set_lock(handle, lock).result();
  Admission admission(context, handle, lock);
  const std::optional<client::Lock> other = co_await admission.mark(is_database);
  if (!other && co_await context.fs.set_lock(handle, lock)) co_return true;
  co_await admission.unmark();
  if (other) co_await log_refusal(context, inode, *other);
  co_return false;
}

}  // namespace
}  // namespace sqlite_wal

Task<Result<bool>> set_lock_guarding_wal(Context& context, InodeId inode, client::HandleId handle,
                                         client::Lock lock) {
  const auto is_read_lock_on = [&lock](u64 start, u64 end) {
    return !lock.exclusive && lock.start == start && lock.end == end;
  };
  const bool is_database = is_read_lock_on(sqlite_wal::kSharedFirst, sqlite_wal::kSharedLast);
  // For an encrypted database, whose header says nothing.
  const bool is_index = is_read_lock_on(sqlite_wal::kIndexInUse, sqlite_wal::kIndexInUse) &&
                        sqlite_wal::is_wal_index(context, inode);
  if (!is_database && !is_index) return context.fs.set_lock(handle, lock);
  return sqlite_wal::set_guarded_lock(context, inode, handle, lock, is_database);
}

}  // namespace claudefs::access::fuse::detail
