// What the file-system library takes and gives. Shared by every access protocol (FUSE, NFS, S3).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/buffer.h"
#include "meta/operations.h"
#include "meta/types.h"

namespace claudefs::client {

using meta::Caller;
using meta::FileType;
using meta::Inode;
using HandleId = Strong<struct HandleIdTag, u64>;  // 0: none
// Names a program's call. After a crash, a verb that is repeated with it has no second effect. 0: none.
using CallId = Strong<struct CallIdTag, u64>;

// What a call has done in a process that died before the reply.
struct EarlierCall {
  Errc error = Errc::ok;               // to be reported again
  std::optional<u32> created_as = {};  // the uid of the inode that it made
};

// For file handles that outlive a file. Directories with the same name may get the same id again; the time of
// birth tells them apart.
inline u32 generation_of(const Inode& inode) {
  const u64 born = static_cast<u64>(inode.born.seconds) * 1'000'000'000 + inode.born.nanoseconds;
  return static_cast<u32>((born * 0x9e3779b97f4a7c15ULL) >> 33);
}

struct OpenFlags {
  bool read = true;
  bool write = false;
  bool truncate = false;
  bool clear_set_id = false;  // with truncate, if the caller may not keep set-user-id bits
  bool execute = false;       // the file is opened to be run: needs the right to execute, not to read
  bool past_cache = false;    // writes bypass the page cache, so the client removes the file's capability
  Caller caller;
  bool keep_access_time = false;      // O_NOATIME: reads through this handle do not renew it
  bool defer_share_check = false;     // to FileSystem::set_share_mode
  bool has_retained_content = false;  // in an ExternalCache, from before a recall
  CallId call = {};
};
struct Opened {
  Inode inode;
  HandleId handle;
  // No other client has changed the content since this one last saw it, so cached pages may stay.
  bool keep_cache = false;
  bool is_being_written = false;  // here, or as it seems by another client
};

// Changes the fields that are set.
struct AttributeChange {
  std::optional<u16> mode;
  std::optional<u32> uid;
  std::optional<u32> gid;
  std::optional<u64> size;
  std::optional<meta::Time> accessed;
  std::optional<meta::Time> modified;
  bool clear_set_id = false;
  bool accessed_now = false;  // set the servers' time; the right to write is enough for that
  bool modified_now = false;
  HandleId handle;  // one that is open for writing gives the right to change the size
  Caller caller;
  CallId call = {};
};

struct NewNode {
  InodeId parent{};
  std::string name;
  FileType type = FileType::regular;
  u16 mode = 0;
  u16 umask = 0;  // used if the directory has no default access control list
  u64 rdev = 0;
  std::string target;  // of a symbolic link
  Caller caller;
  u32 thread = 0;  // that asks for a directory, as a hint for its placement; 0: not known
  CallId call = {};
};

struct RenameRequest {
  InodeId old_parent{};
  std::string old_name;
  InodeId new_parent{};
  std::string new_name;
  meta::RenameMode mode = meta::RenameMode::replace;
  bool whiteout = false;
  Caller caller;
  InodeId if_target{};  // see FileSystem::unlink
  std::optional<u64> if_data_version = {};
  CallId call = {};
};

struct DirectoryEntry {
  std::string name;
  InodeId inode{};
  FileType type = FileType::none;
  u64 cookie = 0;                   // continue after this entry
  std::optional<Inode> attributes;  // if they came with the listing, and the name is still there
};
struct DirectoryPage {
  std::vector<DirectoryEntry> entries;  // empty: the end
  InodeId parent{};                     // for ".."
  // The page has all entries with cookies from covers_from up to below covers_to, as they were at one moment.
  u64 covers_from = 0;
  u64 covers_to = 0;
};

struct LeasedFile {
  Inode inode;
  bool may_have_xattrs = true;  // other than ACLs
};

struct ReadResult {
  // In order and without gaps. Together they are shorter than asked only at the end of the file.
  std::vector<Buffer> pieces;
  u64 data_version = 0;    // that was current during the read
  bool is_leased = false;  // a recall precedes any other client's change of these bytes
  u64 size() const {
    u64 total = 0;
    for (const Buffer& piece : pieces) total += piece.size();
    return total;
  }
};

struct Lock {
  u64 owner = 0;
  bool flock = false;
  bool exclusive = false;
  u64 start = 0;
  u64 end = INT64_MAX;  // inclusive
  u32 pid = 0;
  u64 identity = 0;  // for gateways: names the owner at all of them, so that only it can reclaim the lock
};
// An open that denies reading (1) or writing (2) to everybody else.
struct ShareReservation {
  u64 owner = 0, identity = 0;  // as in Lock
  u8 access = 0, deny = 0;
  bool reclaim = false;
};
enum class LockOutcome : u8 { held, interrupted, would_deadlock };
// The caller's side of a wait for a lock, to end it early.
class LockWait {
 public:
  virtual ~LockWait() = default;
  virtual bool cancelled() const = 0;
};

// See FileSystem::allow_estimates(). Any other directory has two links or more, or none.
inline bool is_estimate(const Inode& inode) { return inode.type == FileType::directory && inode.nlink == 1; }

struct LeaseStats {
  u64 held = 0;
  u64 recalls = 0;        // received
  u64 answered_here = 0;  // lookups, attributes and opens that needed no message
  u64 sessions_lost = 0;
  InodeId last_recalled{};
  u64 range_writes = 0;  // buffered under range leases
  u64 returned_in_bulk = 0;
};

// Totals of inodes that were fetched before an application asked for them.
struct PrefetchStats {
  u64 issued = 0;
  u64 hits = 0;
  u64 wasted = 0;  // not accessed within about a minute
};

// Changes of names, attributes and content, numbered from 1 in the order in which they were made. With
// Options::names fast, calls return before their changes are durable.
struct ChangeCounts {
  u64 made = 0;
  u64 durable = 0;  // all up to this number are durable or lost
  // What was lost last, with its session: the changes from `lost_from` up to and including `lost_to`. 0:
  // none.
  u64 lost_from = 0;
  u64 lost_to = 0;
};

enum class AllocateMode : u8 { allocate, punch_hole, zero_range };
struct AllocateRequest {
  AllocateMode mode = AllocateMode::allocate;
  bool keep_size = false;
  u64 offset = 0;
  u64 length = 0;
  CallId call = {};
};
enum class SeekTarget : u8 { data, hole };

struct CopyRequest {
  HandleId from;
  u64 from_offset = 0;
  HandleId to;
  u64 to_offset = 0;
  u64 length = 0;
};

// Where the content of a file is, in bytes of the file.
struct FileResidence {
  u64 on_flash = 0;
  u64 only_stored = 0;         // in the object store; reads have to wait for it
  bool pinned = false;         // it is to stay on flash
  bool flash_is_full = false;  // too full to bring the rest back now
};

// In bytes and inodes, as `df` shows them.
struct FileSystemUsage {
  u64 total_bytes = 0;
  u64 free_bytes = 0;
  u64 inodes_used = 0;
  u64 inodes_free = 0;
};

}  // namespace claudefs::client
