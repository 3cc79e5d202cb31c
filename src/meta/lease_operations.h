// Sessions in a shard, leases and file locks: docs/architecture/leases.md. Kinds are on the wire: never
// renumber.
#pragma once

#include "cluster/shard_call.h"
#include "meta/operations.h"
#include "meta/range_lease.h"

namespace claudefs::meta {

// How long promises last. The client's times are shorter than the leader's, because their clocks differ.
inline constexpr runtime::Duration kKeepAliveEvery{500'000'000};
// How long a client trusts its leases after it sent the last keep-alive that was answered.
inline constexpr runtime::Duration kLeaseTrusted{8'000'000'000};
// How long after the last keep-alive the leader regards a session as silent.
inline constexpr runtime::Duration kSessionSilent{10'000'000'000};
// A session may ask to be regarded as silent sooner. Then it trusts its leases for a shorter time, too.
inline constexpr runtime::Duration trusted_for(runtime::Duration silent_after) {
  return silent_after * 4 / 5;
}
static_assert(trusted_for(kSessionSilent) == kLeaseTrusted);
inline constexpr runtime::Duration kRecallAnswered{20'000'000'000};  // by a client that is alive
// How long the locks of a session that has ended stay for those who reclaim them, if it leaves them. A client
// of NFS 4 that does nothing but hold a lock says a word within each of its leases, which last that long, and
// only then hears that its server is gone.
inline constexpr runtime::Duration kLocksLeft{90'000'000'000};

// --- to a shard ---

// A session sends this before its first other request to a shard. It may be repeated. fenced
struct AttachSession {
  static constexpr u16 kKind = 0x0160;
  using Reply = Nothing;
  SessionId session{};
  bool leaves_locks = false;  // its locks stay for a while when it ends: others reclaim them
  static auto fields(auto& self) { return field_list(self.session, self.leaves_locks); }
};
// From here on the shard refuses every mutation of the session, and releases its locks unless it leaves them.
// A leader proposes it for a silent session, a client sends it for its own session when it ends.
struct FenceSession {
  static constexpr u16 kKind = 0x0161;
  using Reply = Nothing;
  SessionId session{};
  static auto fields(auto& self) { return field_list(self.session); }
};
// Proposed by the leader when nobody has reclaimed them for kLocksLeft.
struct FreeLeftLocks {
  static constexpr u16 kKind = 0x0168;
  using Reply = Nothing;
  SessionId session{};
  static auto fields(auto& self) { return field_list(self.session); }
};
// Returns the attributes and grants a lease. stale; conflict: clients share the directory
struct AcquireLease {
  static constexpr u16 kKind = 0x0162;
  using Reply = InodeReply;
  InodeId inode{};
  bool write = false;
  bool only_if_free = false;  // with `write`: grants only a read lease if somebody else holds any
  Access access = 0;          // the rights that an open needs. access_denied: not all are allowed
  Caller caller;
  static auto fields(auto& self) {
    return field_list(self.inode, self.write, self.only_if_free, self.access, self.caller);
  }
};
struct AcquireFreeReply {
  std::vector<Inode> inodes;
  static auto fields(auto& self) { return field_list(self.inodes); }
};
// Grants write leases on those files that nobody else holds, and returns their attributes. Leaves the others
// out of the answer; with `recall` it asks for them back, and waits briefly. too_big: more than kAcquireMost
struct AcquireFree {
  static constexpr u16 kKind = 0x0167;
  using Reply = AcquireFreeReply;
  std::vector<InodeId> files;
  bool recall = false;
  static auto fields(auto& self) { return field_list(self.files, self.recall); }
};
inline constexpr std::size_t kAcquireMost = 1024;
// Tells a new leader what the session holds by grants of the former one. not_leader: not in that term. fenced
struct ReclaimLeases {
  static constexpr u16 kKind = 0x0163;
  using Reply = Nothing;
  SessionId session{};
  Term term{};  // of the leader that this is meant for
  std::vector<cluster::LeaseGrant> leases;
  bool last = false;  // there are no more
  std::vector<RangeLease> ranges = {};
  static auto fields(auto& self) {
    return field_list(self.session, self.term, self.leases, self.last, self.ranges);
  }
};

// A lock on the bytes [start, end] of a file, or (flock) on all of it. The two kinds do not conflict with
// each other, except that NFS sends flock as a lock on all bytes.
struct FileLock {
  SessionId session{};
  u64 owner = 0;  // chosen by the session
  bool flock = false;
  bool exclusive = false;
  u64 start = 0;
  u64 end = INT64_MAX;  // inclusive
  u32 pid = 0;          // for F_GETLK
  bool operator==(const FileLock&) const = default;
  static auto fields(auto& self) {
    return field_list(self.session, self.owner, self.flock, self.exclusive, self.start, self.end, self.pid);
  }
};
struct SetLockReply {
  std::vector<FileLock> in_the_way;  // empty: the lock is set
  static auto fields(auto& self) { return field_list(self.in_the_way); }
};
struct SetLock {  // to the inode's shard. stale, too_big (more than kLocksMax on a file)
  static constexpr u16 kKind = 0x0164;
  using Reply = SetLockReply;
  InodeId inode{};
  FileLock lock;
  bool unlock = false;
  bool waits = false;  // send LockReleased to the session when another try may succeed
  // Whose it is had it under a session that has ended: what that left is not in the way.
  bool reclaim = false;
  // Level 3. Names the NFS lock owner at every gateway. With it, a reclaim fails with not_found unless the
  // lock was kept for this owner.
  u64 identity = 0;
  static auto fields(auto& self) {
    return field_list(self.inode, self.lock, self.unlock, self.waits, self.reclaim, self.identity);
  }
};
struct TestLock {  // returns the locks that conflict with `lock`
  static constexpr u16 kKind = 0x0165;
  using Reply = SetLockReply;
  InodeId inode{};
  FileLock lock;
  static auto fields(auto& self) { return field_list(self.inode, self.lock); }
};
struct LockOwner {
  SessionId session{};
  u64 owner = 0;
  auto operator<=>(const LockOwner&) const = default;
  static auto fields(auto& self) { return field_list(self.session, self.owner); }
};
struct WaitForLockReply {
  bool circle = false;
  static auto fields(auto& self) { return field_list(self.circle); }
};
// To shard 0: `waiter` waits for all of `holders`; if there are none, it no longer waits. Valid for 3 s.
struct WaitForLock {
  static constexpr u16 kKind = 0x0166;
  using Reply = WaitForLockReply;
  LockOwner waiter;
  std::vector<LockOwner> holders;
  static auto fields(auto& self) { return field_list(self.waiter, self.holders); }
};
inline constexpr std::size_t kLocksMax = 10'000;  // on one file

// --- between a client and a node, over the client's connection ---

struct KeepAliveReply {
  struct Shard {
    ShardId shard{};
    Term term{};
    bool reclaim = false;  // the leader waits for this session to reclaim its leases
    Hlc limited{};         // when the shard last heard who has a quota; 0: nobody has one
    static auto fields(auto& self) { return field_list(self.shard, self.term, self.reclaim, self.limited); }
  };
  std::vector<Shard> shards;    // shards that the node leads and the session is attached to
  bool fenced = false;          // in one of these shards
  bool volume_deleted = false;  // the session's volume
  u64 volume_version = 0;       // of its policy; 0 if the node does not know it
  u64 nodes_epoch = 0;          // of the cluster's node map; 0 if the node does not know it
  u64 clock = 0;                // the node's time, in nanoseconds since 1970
  u32 level = 0;                // the cluster's (meta/level.h); 0 if the node does not know it
  static auto fields(auto& self) {
    return field_list(self.shards, self.fenced, self.volume_deleted, self.volume_version, self.nodes_epoch,
                      self.clock, self.level);
  }
};
struct KeepAlive {
  static constexpr u16 kMethod = 0x0230;
  using Reply = KeepAliveReply;
  struct Release {
    InodeId inode{};
    Term term{};  // of the grant
    u64 sequence = 0;
    static auto fields(auto& self) { return field_list(self.inode, self.term, self.sequence); }
  };
  struct About {       // for people: `claudefs client list`
    std::string name;  // host and process, as in OpenSession
    u64 open_files = 0;
    u64 dirty_bytes = 0;  // not written back yet
    static auto fields(auto& self) { return field_list(self.name, self.open_files, self.dirty_bytes); }
  };
  SessionId session{};
  std::vector<Release> released;  // leases that the client has given up
  About about;
  u32 silent_ms = 0;  // after which the session is silent, if that is less than kSessionSilent; 0: it is not
  static auto fields(auto& self) {
    return field_list(self.session, self.released, self.about, self.silent_ms);
  }
};
// To every node: the sessions that it hears, and what they hold in the shards that it leads.
struct AskSessions {
  static constexpr u16 kMethod = 0x0234;
  struct Session {
    SessionId id{};
    u64 client = 0;       // its number if it is enrolled
    std::string rights;   // then: meta/rights.h
    std::string address;  // from where it is connected
    KeepAlive::About about;
    u64 read_leases = 0;
    u64 write_leases = 0;
    u64 silent_ms = 0;
    static auto fields(auto& self) {
      return field_list(self.id, self.client, self.rights, self.address, self.about, self.read_leases,
                        self.write_leases, self.silent_ms);
    }
  };
  struct Reply {
    std::vector<Session> sessions;
    static auto fields(auto& self) { return field_list(self.sessions); }
  };
  static auto fields(auto&) { return field_list(); }
};
// From the leader to a client: give the lease back or, with keep_read, reduce it to read. The client answers
// when that is done.
struct Recall {
  static constexpr u16 kMethod = 0x0231;
  using Reply = net::Empty;
  SessionId session{};
  InodeId inode{};
  u64 sequence = 0;
  Term term{};
  bool keep_read = false;
  bool by_servers = false;  // no other client wants the inode; for example, a directory is split
  static auto fields(auto& self) {
    return field_list(self.session, self.inode, self.sequence, self.term, self.keep_read, self.by_servers);
  }
};
// From the leader to a client, best effort: a lock that was in the way may be gone.
struct LockReleased {
  static constexpr u16 kMethod = 0x0232;
  using Reply = net::Empty;
  InodeId inode{};
  static auto fields(auto& self) { return field_list(self.inode); }
};
// From a new leader to a client, best effort: send a KeepAlive now, because there are leases to reclaim.
struct LeaderChanged {
  static constexpr u16 kMethod = 0x0233;
  using Reply = net::Empty;
  static auto fields(auto&) { return field_list(); }
};

}  // namespace claudefs::meta
