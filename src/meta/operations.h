// The operations on a shard's namespace: one struct per verb, with its kind and reply. Send them with
// cluster::Router::call(shard, op, request id) to the shard that the comment names. Kinds are on the wire:
// never renumber. The shard checks what `caller` may do (detail/permission.h): access_denied, not_permitted.
// New fields are always appended: an older peer skips them, and a newer one gives them their defaults.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "meta/types.h"

namespace claudefs::meta {

struct Caller {  // uid 0 may do everything
  u32 uid = 0;
  u32 gid = 0;
  std::vector<u32> groups;  // supplementary groups, any number
  bool operator==(const Caller&) const = default;
  static auto fields(auto& self) { return field_list(self.uid, self.gid, self.groups); }
};
// The rights that a caller needs on an inode, as bits of a mode.
using Access = u8;
inline constexpr Access kMayRead = 4;
inline constexpr Access kMayWrite = 2;
inline constexpr Access kMayExecute = 1;  // of a directory: search
struct InodeReply {
  Inode inode;
  static auto fields(auto& self) { return field_list(self.inode); }
};
struct Nothing {
  static auto fields(auto&) { return field_list(); }
};

// --- queries: to the shard of the directory or inode ---

// not_found, not_directory, stale. If `inode.type` is none, the inode lives in another shard and only
// `inode.id` is valid: send GetAttributes there.
struct Lookup {
  static constexpr u16 kKind = 0x0101;
  using Reply = InodeReply;
  InodeId parent{};
  std::string name;
  Caller caller;
  static auto fields(auto& self) { return field_list(self.parent, self.name, self.caller); }
};
struct GetAttributes {  // stale. With `access`, as an open does: access_denied if not all of it is allowed
  static constexpr u16 kKind = 0x0102;
  using Reply = InodeReply;
  InodeId inode{};
  Access access = 0;
  Caller caller;
  static auto fields(auto& self) { return field_list(self.inode, self.access, self.caller); }
};
struct ReadDirectoryReply {
  struct Entry {
    Dentry dentry;
    u64 cookie = 0;              // continue after this entry; stable, below 2^63
    std::optional<Inode> inode;  // if it was asked for and is in the same shard
    static auto fields(auto& self) { return field_list(self.dentry, self.cookie, self.inode); }
  };
  std::vector<Entry> entries;
  bool end = false;
  InodeId parent{};  // of the directory, for ".."; 0 for a fragment
  // With `end`: the cookie at which entries go on, in another fragment; 0: there are no more.
  u64 range_end = 0;
  static auto fields(auto& self) { return field_list(self.entries, self.end, self.parent, self.range_end); }
};
// not_directory, stale; moved if the entries after `after_cookie` are in another fragment
struct ReadDirectory {
  static constexpr u16 kKind = 0x0103;
  using Reply = ReadDirectoryReply;
  InodeId directory{};
  u64 after_cookie = 0;  // 0: from the start
  u32 entries_max = 256;
  bool with_inodes = false;
  // Sent with the first read of a handle, to check that it may read the directory.
  std::optional<Caller> opener;
  static auto fields(auto& self) {
    return field_list(self.directory, self.after_cookie, self.entries_max, self.with_inodes, self.opener);
  }
};
struct ReadFragments {  // a directory as its shard has it, and a list of its fragments. not_directory, stale
  static constexpr u16 kKind = 0x0109;
  struct Reply {
    Inode inode;
    FragmentMap fragments;
    // The cookies that the inode has itself, as in FragmentRecord. The first release leaves both 0.
    u64 first = 0;
    u64 end = 0;
    static auto fields(auto& self) { return field_list(self.inode, self.fragments, self.first, self.end); }
  };
  InodeId directory{};
  static auto fields(auto& self) { return field_list(self.directory); }
};
struct GetExtentsReply {
  Inode inode;                  // as of the same moment
  std::vector<Extent> extents;  // ascending; those that touch [offset, offset + length)
  bool truncated = false;       // more exist in the range: ask again from the end of the last
  static auto fields(auto& self) { return field_list(self.inode, self.extents, self.truncated); }
};
struct GetExtents {  // stale
  static constexpr u16 kKind = 0x0104;
  using Reply = GetExtentsReply;
  InodeId inode{};
  u64 offset = 0;
  u64 length = 0;
  u32 extents_max = 1024;
  static auto fields(auto& self) {
    return field_list(self.inode, self.offset, self.length, self.extents_max);
  }
};
struct XattrReply {
  Buffer value;
  static auto fields(auto& self) { return field_list(self.value); }
};
struct GetXattr {  // no_data, stale
  static constexpr u16 kKind = 0x0105;
  using Reply = XattrReply;
  InodeId inode{};
  std::string name;
  Caller caller;
  static auto fields(auto& self) { return field_list(self.inode, self.name, self.caller); }
};
struct ListXattrsReply {
  std::vector<std::string> names;
  static auto fields(auto& self) { return field_list(self.names); }
};
struct ListXattrs {
  static constexpr u16 kKind = 0x0106;
  using Reply = ListXattrsReply;
  InodeId inode{};
  Caller caller;  // only root sees trusted.*
  static auto fields(auto& self) { return field_list(self.inode, self.caller); }
};
struct ShardUsageReply {  // sums over this shard
  u64 inodes = 0;
  u64 logical_bytes = 0;   // sizes of regular files
  u64 inline_bytes = 0;    // held in metadata
  u64 trashed_inodes = 0;  // files in the trash (meta/trash.h); `inodes` includes them
  u64 trashed_bytes = 0;   // size of their data when they were removed
  static auto fields(auto& self) {
    return field_list(self.inodes, self.logical_bytes, self.inline_bytes, self.trashed_inodes,
                      self.trashed_bytes);
  }
};
struct ShardUsage {
  static constexpr u16 kKind = 0x0107;
  using Reply = ShardUsageReply;
  static auto fields(auto&) { return field_list(); }
};

// Finds inodes whose content is (partly) inline and has not changed since `idle_before`. Consolidation moves
// that content to chunks.
struct ListInlineReply {
  std::vector<InodeId> inodes;
  static auto fields(auto& self) { return field_list(self.inodes); }
};
struct ListInline {
  static constexpr u16 kKind = 0x0108;
  using Reply = ListInlineReply;
  Hlc idle_before{};
  u32 inodes_max = 64;
  static auto fields(auto& self) { return field_list(self.idle_before, self.inodes_max); }
};

// --- commands ---

// Anything but a directory; to the parent's shard. exists, stale (the parent is gone), name_too_long.
struct Create {
  static constexpr u16 kKind = 0x0120;
  using Reply = InodeReply;
  InodeId parent{};
  std::string name;
  FileType type = FileType::regular;
  u16 mode = 0;
  u64 rdev = 0;
  std::string target;
  Caller caller;
  u16 umask = 0;  // applied if the directory has no default ACL
  static auto fields(auto& self) {
    return field_list(self.parent, self.name, self.type, self.mode, self.rdev, self.target, self.caller,
                      self.umask);
  }
};
// Makes a regular file without a name (O_TMPFILE). Send it to the shard of the directory whose rules the file
// gets. The file is an orphan from the start; Link can give it a name if it is `linkable`.
struct CreateUnnamed {
  static constexpr u16 kKind = 0x0150;
  using Reply = InodeReply;
  InodeId parent{};
  u16 mode = 0;
  u16 umask = 0;
  bool linkable = true;
  Caller caller;
  static auto fields(auto& self) {
    return field_list(self.parent, self.mode, self.umask, self.linkable, self.caller);
  }
};
struct MakeDirectory {  // to the parent's shard; spans shards
  static constexpr u16 kKind = 0x0121;
  using Reply = InodeReply;
  InodeId parent{};
  std::string name;
  u16 mode = 0;
  Caller caller;
  u16 umask = 0;
  // The id of a directory comes from its name. A client that still uses a removed directory of this name
  // starts with a later attempt.
  u32 first_attempt = 0;
  static auto fields(auto& self) {
    return field_list(self.parent, self.name, self.mode, self.caller, self.umask, self.first_attempt);
  }
};
struct UnlinkReply {
  InodeId inode{};
  u32 nlink = 0;
  Inode last;  // of a directory: its last attributes
  bool in_trash = false;
  static auto fields(auto& self) { return field_list(self.inode, self.nlink, self.last, self.in_trash); }
};
// To the parent's shard; spans shards if the inode is in another one. is_directory, not_found.
struct Unlink {
  static constexpr u16 kKind = 0x0122;
  using Reply = UnlinkReply;
  InodeId parent{};
  std::string name;
  Caller caller;
  // The session has the file open: keep its content until HoldOpen no longer names it.
  SessionId held_open_by{};
  // The file goes to the trash with its last name. The client asks for this; the leader clears it if the
  // cluster has no trash.
  bool to_trash = false;
  // Unless 0, the name must lead to this inode. A precondition fails with exists, and is ignored below
  // level 3.
  InodeId if_inode{};
  std::optional<u64> if_data_version = {};  // of that inode, after other clients have written back
  static auto fields(auto& self) {
    return field_list(self.parent, self.name, self.caller.uid, self.caller.gid, self.held_open_by,
                      self.caller.groups, self.to_trash, self.if_inode, self.if_data_version);
  }
};
struct RemoveDirectory {  // to the parent's shard; spans shards. not_empty, not_directory, not_found
  static constexpr u16 kKind = 0x0123;
  using Reply = UnlinkReply;
  InodeId parent{};
  std::string name;
  Caller caller;
  bool to_trash = false;                        // as in Unlink
  std::optional<Time> if_unchanged_since = {};  // a precondition, as in Unlink
  static auto fields(auto& self) {
    return field_list(self.parent, self.name, self.caller, self.to_trash, self.if_unchanged_since);
  }
};
enum class RenameMode : u8 { replace = 0, no_replace = 1, exchange = 2 };
struct RenameReply {
  InodeId moved{};
  InodeId replaced{};  // 0: none
  u32 replaced_nlink = 0;
  static auto fields(auto& self) { return field_list(self.moved, self.replaced, self.replaced_nlink); }
};
// To the old parent's shard; may span shards. not_empty, would_loop, exists, is_directory, not_directory.
struct Rename {
  static constexpr u16 kKind = 0x0124;
  using Reply = RenameReply;
  InodeId old_parent{};
  std::string old_name;
  InodeId new_parent{};
  std::string new_name;
  RenameMode mode = RenameMode::replace;
  Caller caller;
  SessionId replaced_held_open_by{};
  bool whiteout = false;  // leave a character device 0:0 under the old name
  InodeId if_target{};    // preconditions on the new name, as in Unlink
  std::optional<u64> if_data_version = {};
  static auto fields(auto& self) {
    return field_list(self.old_parent, self.old_name, self.new_parent, self.new_name, self.mode,
                      self.caller.uid, self.caller.gid, self.replaced_held_open_by, self.caller.groups,
                      self.whiteout, self.if_target, self.if_data_version);
  }
};
// To the new parent's shard; may span shards. too_many_links, exists, not_permitted (directory).
struct Link {
  static constexpr u16 kKind = 0x0125;
  using Reply = InodeReply;
  InodeId inode{};
  InodeId new_parent{};
  std::string new_name;
  Caller caller;
  static auto fields(auto& self) {
    return field_list(self.inode, self.new_parent, self.new_name, self.caller);
  }
};
struct SetAttributes {  // to the inode's shard; changes only the fields that are set, and always `changed`
  static constexpr u16 kKind = 0x0126;
  using Reply = InodeReply;
  InodeId inode{};
  std::optional<u16> mode;
  std::optional<u32> uid;
  std::optional<u32> gid;
  std::optional<u64> size;  // truncates or extends; renews `modified` unless that is set too
  std::optional<Time> accessed;
  std::optional<Time> modified;
  // Removes set-user-id. Removes set-group-id if the group may execute the file or the caller is not in the
  // group.
  bool clear_set_id = false;
  Caller caller;
  // The times are the caller's present time. To set that, the right to write is enough.
  bool accessed_now = false;
  bool modified_now = false;
  bool size_granted = false;  // by a handle that is open for writing
  static auto fields(auto& self) {
    return field_list(self.inode, self.mode, self.uid, self.gid, self.size, self.accessed, self.modified,
                      self.clear_set_id, self.caller, self.accessed_now, self.modified_now,
                      self.size_granted);
  }
};
enum class XattrMode : u8 { set = 0, create = 1, replace = 2 };
struct SetXattr {
  static constexpr u16 kKind = 0x0127;
  using Reply = Nothing;
  InodeId inode{};
  std::string name;
  Buffer value;
  XattrMode mode = XattrMode::set;
  Caller caller;
  std::optional<Buffer> if_value = {};  // a precondition, as in Unlink; an absent attribute counts as empty
  static auto fields(auto& self) {
    return field_list(self.inode, self.name, self.value, self.mode, self.caller, self.if_value);
  }
};
struct RemoveXattr {
  static constexpr u16 kKind = 0x0128;
  using Reply = Nothing;
  InodeId inode{};
  std::string name;
  Caller caller;
  static auto fields(auto& self) { return field_list(self.inode, self.name, self.caller); }
};
// Clients serve many reads from caches, and tell the servers now and then which access times have changed.
struct NoteAccessed {  // to the inodes' shard; skips unknown inodes, and never sets a time back
  static constexpr u16 kKind = 0x0151;
  using Reply = Nothing;
  struct Read {
    InodeId inode{};
    Time at;
    static auto fields(auto& self) { return field_list(self.inode, self.at); }
  };
  std::vector<Read> reads;
  static auto fields(auto& self) { return field_list(self.reads); }
};
// Makes durable data visible: first makes `punch` a hole, then replaces the content of each extent's range.
// Each new extent that refers to a chunk counts +1 on that chunk, and each one that goes counts -1, by outbox
// messages to the chunks' shards.
struct CommitWrite {  // to the inode's shard. stale; conflict when if_data_version does not match
  static constexpr u16 kKind = 0x0129;
  using Reply = InodeReply;
  struct Range {
    u64 offset = 0;
    u64 length = 0;
    static auto fields(auto& self) { return field_list(self.offset, self.length); }
  };
  InodeId inode{};
  std::vector<Extent> extents;
  std::vector<Range> punch;            // becomes a hole
  std::optional<u64> size_at_least;    // the file grows to this size if it is smaller
  std::optional<Time> modified;        // nothing: unchanged, for background rewriting
  std::optional<u64> if_data_version;  // for background rewriting: only if nobody has written meanwhile
  bool keep_data_version = false;      // for background rewriting: the same bytes at another place
  // Refused (conflict) if it is applied later, since the pins of its chunks may have ended. 0: no limit.
  Hlc valid_until{};
  // Extents from here on were appended (O_APPEND). They move together to the real end of the file.
  std::optional<u64> appended_from;
  // Changes that follow the write, in order, under the rules of SetAttributes. None changes the size. Either
  // the write and all of them are applied, or nothing.
  std::vector<SetAttributes> then;
  static auto fields(auto& self) {
    return field_list(self.inode, self.extents, self.punch, self.size_at_least, self.modified,
                      self.if_data_version, self.keep_data_version, self.valid_until, self.appended_from,
                      self.then);
  }
};
// Tells which inodes of this shard a session has open. The leader keeps that in memory; it is not replicated.
// Clients send it at once if no lease tells the leader, and again at least every 10 s. An orphan that no
// HoldOpen has named for 30 s is purged. For the client's side see client::PurgeGuard.
struct HoldOpen {
  static constexpr u16 kKind = 0x012a;
  using Reply = Nothing;
  SessionId session{};
  std::vector<InodeId> inodes;
  std::vector<InodeId> released;  // closed since an earlier report, which this withdraws
  // Grows with each open. Reports may be reordered, so one withdraws only those with no higher number.
  u64 opens = 0;
  std::optional<std::vector<InodeId>> writing;  // those of `inodes` open for writing; older clients omit it
  static auto fields(auto& self) {
    return field_list(self.session, self.inodes, self.released, self.opens, self.writing);
  }
};
// CommitWrite, truncation and purging send this to the chunks' shards (shard_of_chunk). data/ registers it.
struct ChunkDeltas {
  static constexpr u16 kKind = 0x0201;
  using Reply = Nothing;
  struct Delta {
    codec::ChunkHash hash;
    i64 references = 0;
    Location location;     // where the writer put the chunk; becomes canonical if the index has no location
    u32 chunk_length = 0;  // of the plain content
    static auto fields(auto& self) {
      return field_list(self.hash, self.references, self.location, self.chunk_length);
    }
  };
  std::vector<Delta> deltas;
  VolumeId volume{};  // the volume whose content refers to the chunks; 0: not known
  // From level 5, a new reference requires its chunk in the object store, unless the sender says otherwise.
  bool is_optional = false;
  static auto fields(auto& self) { return field_list(self.deltas, self.volume, self.is_optional); }
};
// This is a command, so that it also moves the shard's clock on to the leader's. After its answer, no later
// command of this shard has a stamp at or below `clock`, and all messages that this shard sent with stamps at
// or below `delivered` have been applied by their receivers.
struct OutboxStatusReply {
  Hlc clock{};
  Hlc delivered{};
  static auto fields(auto& self) { return field_list(self.clock, self.delivered); }
};
struct OutboxStatus {
  static constexpr u16 kKind = 0x012c;
  using Reply = OutboxStatusReply;
  static auto fields(auto&) { return field_list(); }
};
// To shard 0: opens a client session, and returns what the client needs to read and write data.
struct OpenSessionReply {
  SessionId session{};
  codec::DomainKey domain_key;
  static auto fields(auto& self) { return field_list(self.session, self.domain_key); }
};
struct OpenSession {
  static constexpr u16 kKind = 0x012b;
  using Reply = OpenSessionReply;
  std::string client_name;   // host and process, for people
  bool squash_root = false;  // meta/squash.h
  VolumeId volume{};         // meta/session_volume.h. stale: there is no such volume
  static auto fields(auto& self) { return field_list(self.client_name, self.squash_root, self.volume); }
};

inline ShardId shard_of_chunk(const codec::ChunkHash& hash, u16 shard_count) {
  u64 head = 0;
  for (int i = 0; i < 8; ++i) head = head << 8 | static_cast<u64>(hash.bytes[i]);
  return ShardId{static_cast<u16>(head % shard_count)};
}

}  // namespace claudefs::meta
