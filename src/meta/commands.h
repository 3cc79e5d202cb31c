// Commands and queries that shards send to each other and leaders propose. Clients never send them.
#pragma once

#include <vector>

#include "meta/detail/parts.h"
#include "meta/levels.h"
#include "meta/operations.h"
#include "meta/quota.h"
#include "meta/shard_machine.h"

namespace claudefs::meta {

// The messages of another shard's outbox, beginning with number `first`. Skips messages that were applied
// before, and refuses a gap. The machine itself executes this.
struct DeliverReply {
  u64 last = 0;  // number of the last message applied
  static auto fields(auto& self) { return field_list(self.last); }
};
struct Deliver {
  static constexpr u16 kKind = 0x0130;
  using Reply = DeliverReply;
  ShardId source{};
  u64 first = 0;
  std::vector<CommandEntry> messages;
  static auto fields(auto& self) { return field_list(self.source, self.first, self.messages); }
};
struct OutboxAck {  // messages up to `through` were delivered
  static constexpr u16 kKind = 0x0137;
  using Reply = Nothing;
  struct Delivered {
    ShardId to{};
    u64 through = 0;
    static auto fields(auto& self) { return field_list(self.to, self.through); }
  };
  std::vector<Delivered> delivered;
  static auto fields(auto& self) { return field_list(self.delivered); }
};

struct FindDentryReply {
  std::optional<Dentry> dentry;
  Inode directory;
  static auto fields(auto& self) { return field_list(self.dentry, self.directory); }
};
struct FindDentry {  // query: the entry itself, whatever shard its inode lives in
  static constexpr u16 kKind = 0x0131;
  using Reply = FindDentryReply;
  InodeId parent{};
  std::string name;
  Caller caller;        // who will change the entry, and must have the right to
  SessionId session{};  // whose leases are not in the way; 0: no lease is
  static auto fields(auto& self) { return field_list(self.parent, self.name, self.caller, self.session); }
};

// --- transactions: docs/architecture/transactions.md ---

struct PrepareReply {
  Errc code = Errc::ok;  // ok, or why it could not be prepared; busy: another transaction holds a key
  std::string text;
  std::vector<Inode> inodes;         // as the parts will leave them
  std::vector<FragmentContent> cut;  // what CutEntries will take away
  static auto fields(auto& self) { return field_list(self.code, self.text, self.inodes, self.cut); }
};
struct Prepare {
  static constexpr u16 kKind = 0x0132;
  using Reply = PrepareReply;
  TxnId txn{};
  ShardId coordinator{};
  Hlc at{};      // when it was prepared; set by the participant
  u32 step = 0;  // 1, 2...: a participant may be asked for more parts
  std::vector<Part> parts;
  SessionId session{};  // the session that asked for it, which keeps its own leases; 0: none
  static auto fields(auto& self) {
    return field_list(self.txn, self.coordinator, self.at, self.step, self.parts, self.session);
  }
};
// The decision: performs the coordinator's own parts and tells every participant to commit, or fails and
// changes nothing.
struct Decide {
  static constexpr u16 kKind = 0x0133;
  using Reply = Nothing;  // on success the answer is `reply`, that of the client's operation
  TxnId txn{};
  Hlc deadline{};
  std::vector<Part> parts;
  std::vector<ShardId> participants;
  Buffer reply;
  static auto fields(auto& self) {
    return field_list(self.txn, self.deadline, self.parts, self.participants, self.reply);
  }
};
struct CommitTransaction {
  static constexpr u16 kKind = 0x0134;
  using Reply = Nothing;
  TxnId txn{};
  static auto fields(auto& self) { return field_list(self.txn); }
};
struct AbortTransaction {
  static constexpr u16 kKind = 0x0135;
  using Reply = Nothing;
  TxnId txn{};
  static auto fields(auto& self) { return field_list(self.txn); }
};
struct ResolveReply {
  bool committed = false;
  static auto fields(auto& self) { return field_list(self.committed); }
};
struct Resolve {  // to the coordinator's shard: settles for good whether `txn` is committed
  static constexpr u16 kKind = 0x0136;
  using Reply = ResolveReply;
  TxnId txn{};
  static auto fields(auto& self) { return field_list(self.txn); }
};

// --- split directories: docs/architecture/directories.md ---

// To the directory's shard: removes its empty fragments. not_empty: it or a fragment has entries.
struct GatherFragments {
  static constexpr u16 kKind = 0x013e;
  using Reply = Nothing;
  InodeId directory{};
  static auto fields(auto& self) { return field_list(self.directory); }
};

// --- quotas: docs/architecture/quotas.md. The `home` of a subject is the shard that keeps its limits ---

struct RecordQuota {  // to the home: what SetQuota proposes; tells every shard
  static constexpr u16 kKind = 0x0185;
  struct Reply {
    Hlc version{};
    static auto fields(auto& self) { return field_list(self.version); }
  };
  QuotaSubject subject;
  QuotaLimits limits;
  InodeId within{};
  static auto fields(auto& self) { return field_list(self.subject, self.limits, self.within); }
};
// To its shard, when all shards know which quota directory it is within. conflict: it is within another one.
struct MakeQuotaDirectory {
  static constexpr u16 kKind = 0x018f;
  using Reply = Nothing;
  InodeId directory{};
  static auto fields(auto& self) { return field_list(self.directory); }
};
struct LimitSubject {  // from the home to every shard: whether the shard must ask before use grows
  static constexpr u16 kKind = 0x0186;
  using Reply = Nothing;
  QuotaSubject subject;
  bool bytes = false;
  bool inodes = false;
  Hlc version{};
  InodeId within{};       // of a directory: the next directory above it that has a quota
  bool charging = false;  // it was caused by NestQuota
  static auto fields(auto& self) {
    return field_list(self.subject, self.bytes, self.inodes, self.version, self.within, self.charging);
  }
};
// Charges what is in a directory already when it gets its first quota (detail/charging.h).
struct ChargeInode {  // to the inode's shard: charge it to `directory`
  static constexpr u16 kKind = 0x0190;
  using Reply = Nothing;
  InodeId inode{};
  InodeId directory{};
  static auto fields(auto& self) { return field_list(self.inode, self.directory); }
};
struct NestQuota {  // to the home of a quota directory: it is within another directory that has one
  static constexpr u16 kKind = 0x0191;
  using Reply = Nothing;
  QuotaSubject subject;
  InodeId within{};
  static auto fields(auto& self) { return field_list(self.subject, self.within); }
};
struct ChargeTrees {  // to any shard: take some steps of charging, if there are any
  static constexpr u16 kKind = 0x0192;
  struct Reply {
    u64 waiting = 0;   // inodes that must be charged
    u64 sent = 0;      // messages that cause such inodes in other shards
    u64 received = 0;  // such messages that have come
    static auto fields(auto& self) { return field_list(self.waiting, self.sent, self.received); }
  };
  u32 entries_max = 256;
  static auto fields(auto& self) { return field_list(self.entries_max); }
};
struct QuotaGranted {  // from the home to a shard: it may use so much more
  static constexpr u16 kKind = 0x0187;
  using Reply = Nothing;
  QuotaSubject subject;
  QuotaUse use;
  static auto fields(auto& self) { return field_list(self.subject, self.use); }
};
struct QuotaMoved {  // from a shard to the home: it was granted so much more, or less
  static constexpr u16 kKind = 0x0188;
  using Reply = Nothing;
  QuotaSubject subject;
  QuotaUse use;
  static auto fields(auto& self) { return field_list(self.subject, self.use); }
};
struct GrantQuota {  // to the home
  static constexpr u16 kKind = 0x0189;
  struct Reply {
    bool granted = false;  // QuotaGranted is on its way, or the subject has no limit any more
    std::string why_not;
    static auto fields(auto& self) { return field_list(self.granted, self.why_not); }
  };
  QuotaSubject subject;
  ShardId shard{};  // the shard that asks
  QuotaUse need;
  static auto fields(auto& self) { return field_list(self.subject, self.shard, self.need); }
};
// To the home: GrantQuota; if too little is left, first takes back what other shards do not need.
struct AskQuota {
  static constexpr u16 kKind = 0x018a;
  using Reply = GrantQuota::Reply;
  GrantQuota ask;
  static auto fields(auto& self) { return field_list(self.ask); }
};
struct ReturnQuota {  // to any shard: gives back what it does not use
  static constexpr u16 kKind = 0x018b;
  struct Reply {
    QuotaUse returned;  // QuotaMoved is on its way
    static auto fields(auto& self) { return field_list(self.returned); }
  };
  QuotaSubject subject;
  static auto fields(auto& self) { return field_list(self.subject); }
};
struct MarkSoft {  // to the home: whether use is above the soft limits
  static constexpr u16 kKind = 0x018c;
  using Reply = Nothing;
  QuotaSubject subject;
  bool bytes_over = false;
  bool inodes_over = false;
  static auto fields(auto& self) { return field_list(self.subject, self.bytes_over, self.inodes_over); }
};
struct ReadQuotaRow {  // query
  static constexpr u16 kKind = 0x018d;
  struct Reply {
    QuotaUse use;
    bool limited = false;
    Hlc version{};   // of the limits that the shard last heard of
    u64 linked = 0;  // files with several names that were in the directory when counting began
    static auto fields(auto& self) { return field_list(self.use, self.limited, self.version, self.linked); }
  };
  QuotaSubject subject;
  static auto fields(auto& self) { return field_list(self.subject); }
};
// Comes with Errc::quota_exceeded: the quota that the shard must ask for before the command can be executed.
struct QuotaNeeds {
  struct Need {
    QuotaSubject subject;
    QuotaUse use;
    static auto fields(auto& self) { return field_list(self.subject, self.use); }
  };
  std::vector<Need> needs;
  static auto fields(auto& self) { return field_list(self.needs); }
};

// --- proposed by a leader on its own ---

struct PurgeInodes {  // removes inodes that have no name any more, and puts their extents on the purge list
  static constexpr u16 kKind = 0x0138;
  using Reply = Nothing;
  std::vector<InodeId> inodes{};  // skips inodes that are locked by a transaction or are no orphans
  // From kGuardedPurgeLevel on: the last suspension that the leader knew when it chose them. After a later
  // one, files that were unlinked while open are skipped.
  std::optional<Hlc> last_suspension{};
  static auto fields(auto& self) { return field_list(self.inodes, self.last_suspension); }
};
struct PurgeReply {
  bool more = false;
  static auto fields(auto& self) { return field_list(self.more); }
};
struct PurgeExtents {  // deletes a bounded number of extents from the purge list
  static constexpr u16 kKind = 0x0139;
  using Reply = PurgeReply;
  u32 extents_max = 1000;
  static auto fields(auto& self) { return field_list(self.extents_max); }
};
struct Expire {  // drops the outcomes of idle sessions, and old tombstones
  static constexpr u16 kKind = 0x013a;
  using Reply = PurgeReply;
  Hlc sessions_before{};
  Hlc tombstones_before{};
  u32 records_max = 1000;
  static auto fields(auto& self) {
    return field_list(self.sessions_before, self.tombstones_before, self.records_max);
  }
};
// Rewrites many files in the background. Each file is either rewritten or, if somebody has written or removed
// it meanwhile, left alone. The chunks that were stored for such a file are swept, since nothing refers to
// them.
struct RewriteContents {
  static constexpr u16 kKind = 0x013d;
  struct Reply {
    std::vector<InodeId> done;
    static auto fields(auto& self) { return field_list(self.done); }
  };
  std::vector<CommitWrite> rewrites;  // with keep_data_version, without `then`
  static auto fields(auto& self) { return field_list(self.rewrites); }
};
struct Format {  // makes the root directory, once
  static constexpr u16 kKind = 0x013b;
  using Reply = Nothing;
  static auto fields(auto&) { return field_list(); }
};
struct AdmitSession {  // OpenSession, with a key for the domain if it has none yet
  static constexpr u16 kKind = 0x013c;
  using Reply = OpenSessionReply;
  std::string client_name;
  codec::DomainKey proposed;
  bool squash_root = false;
  VolumeId volume{};
  static auto fields(auto& self) {
    return field_list(self.client_name, self.proposed, self.squash_root, self.volume);
  }
};

}  // namespace claudefs::meta
