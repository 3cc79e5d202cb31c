// Quotas: what inodes cost, and who pays. docs/architecture/quotas.md. Kinds are on the wire: never renumber.
#pragma once

#include <string>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

// Stored: never renumber.
enum class QuotaKind : u8 { volume = 1, user = 2, group = 3, directory = 4, tenant = 5 };

// Who pays: a volume, a user or group in it (by owner), or a directory that has a quota.
struct QuotaSubject {
  QuotaKind kind = QuotaKind::volume;
  VolumeId volume{};
  u64 id = 0;  // uid, gid, inode or tenant; 0 for a volume
  auto operator<=>(const QuotaSubject&) const = default;
  static auto fields(auto& self) { return field_list(self.kind, self.volume, self.id); }
};
std::string to_string(const QuotaSubject& subject);  // "user 1001 in volume 1"

struct QuotaUse {
  i64 bytes = 0;  // allocated, before reduction: st_blocks
  i64 inodes = 0;
  bool operator==(const QuotaUse&) const = default;
  QuotaUse& operator+=(const QuotaUse& other) {
    bytes += other.bytes;
    inodes += other.inodes;
    return *this;
  }
  friend QuotaUse operator+(QuotaUse a, const QuotaUse& b) { return a += b; }
  QuotaUse operator-() const { return {-bytes, -inodes}; }
  bool is_nothing() const { return *this == QuotaUse{}; }
  static auto fields(auto& self) { return field_list(self.bytes, self.inodes); }
};

struct ListQuotaReply {
  struct Row {
    QuotaSubject subject;
    QuotaUse use;
    static auto fields(auto& self) { return field_list(self.subject, self.use); }
  };
  std::vector<Row> rows;
  bool end = false;
  static auto fields(auto& self) { return field_list(self.rows, self.end); }
};
struct ListQuota {  // query, to every shard: what its inodes cost, ordered by subject
  static constexpr u16 kKind = 0x0180;
  using Reply = ListQuotaReply;
  QuotaSubject after{QuotaKind{}, {}, 0};
  u32 rows_max = 1024;
  static auto fields(auto& self) { return field_list(self.after, self.rows_max); }
};

struct RecountQuotaReply {
  struct Difference {
    QuotaSubject subject;
    QuotaUse recorded;
    QuotaUse counted;
    static auto fields(auto& self) { return field_list(self.subject, self.recorded, self.counted); }
  };
  u64 run = 0;
  u64 inodes = 0;  // counted so far
  bool end = false;
  std::vector<Difference> differences;  // at the end: the records as they were, even if they were repaired
  static auto fields(auto& self) { return field_list(self.run, self.inodes, self.end, self.differences); }
};
// One step of a recount, which runs while the shard is in use. conflict: another recount has begun since.
struct RecountQuota {  // command
  static constexpr u16 kKind = 0x0181;
  using Reply = RecountQuotaReply;
  u64 run = 0;  // 0: begin; else `run` of the first answer
  u32 inodes_max = 1024;
  bool repair = false;  // at the end, record what was counted
  static auto fields(auto& self) { return field_list(self.run, self.inodes_max, self.repair); }
};

// How much a subject may use. 0: no limit.
struct QuotaLimits {
  QuotaUse hard;
  // May be exceeded for the grace period; after that it is a hard limit until use is below it again.
  QuotaUse soft;
  u64 grace_seconds = 604800;  // a week
  bool limits_bytes() const { return hard.bytes != 0 || soft.bytes != 0; }
  bool limits_inodes() const { return hard.inodes != 0 || soft.inodes != 0; }
  bool operator==(const QuotaLimits&) const = default;
  static auto fields(auto& self) { return field_list(self.hard, self.soft, self.grace_seconds); }
};
// The shard that keeps a subject's limits and grants parts of them to all shards.
ShardId home_of(const QuotaSubject& subject, u16 shard_count);

// --- to the subject's home shard ---

struct SetQuotaReply {
  std::vector<ShardId> unheard;  // shards that will hear of the limits when they have a leader again
  static auto fields(auto& self) { return field_list(self.unheard); }
};
// Sets new limits (all 0: none). When this answers they are in force, except in the shards of `unheard`. A
// directory that gets its first quota is counted first (quota_directory.h). busy: it is still being counted.
// not_directory, stale.
struct SetQuota {
  static constexpr u16 kKind = 0x0182;
  using Reply = SetQuotaReply;
  QuotaSubject subject;
  QuotaLimits limits;
  static auto fields(auto& self) { return field_list(self.subject, self.limits); }
};
struct QuotaStateReply {
  QuotaLimits limits;
  QuotaUse use;            // over all shards; only if there are limits, or `with_use`
  InodeId within{};        // of a directory: the next directory above it that has a quota
  Hlc bytes_over_since{};  // as in ListLimitsReply
  Hlc inodes_over_since{};
  static auto fields(auto& self) {
    return field_list(self.limits, self.use, self.within, self.bytes_over_since, self.inodes_over_since);
  }
};
struct QuotaState {  // query
  static constexpr u16 kKind = 0x018e;
  using Reply = QuotaStateReply;
  QuotaSubject subject;
  bool with_use = false;
  static auto fields(auto& self) { return field_list(self.subject, self.with_use); }
};
struct ListLimitsReply {
  struct Row {
    QuotaSubject subject;
    QuotaLimits limits;
    QuotaUse granted;        // how much all shards together may use
    Hlc bytes_over_since{};  // since when use is above the soft limit; 0: it is not
    Hlc inodes_over_since{};
    static auto fields(auto& self) {
      return field_list(self.subject, self.limits, self.granted, self.bytes_over_since,
                        self.inodes_over_since);
    }
  };
  std::vector<Row> rows;
  static auto fields(auto& self) { return field_list(self.rows); }
};
struct ListLimits {  // query: the limits of the subjects whose home is this shard
  static constexpr u16 kKind = 0x0183;
  using Reply = ListLimitsReply;
  static auto fields(auto&) { return field_list(); }
};

// --- to the shard of an inode ---

struct ReserveQuotaReply {
  bool limited = false;  // false: no subject that pays for the inode has a limit on bytes
  u64 bytes = 0;         // in addition to what was reserved before
  static auto fields(auto& self) { return field_list(self.limited, self.bytes); }
};
// Reserves quota for bytes that a client buffers and will commit later. The reserve belongs to this session
// and inode, and the session's commits use it up. quota_exceeded, stale
struct ReserveQuota {  // command
  static constexpr u16 kKind = 0x0184;
  using Reply = ReserveQuotaReply;
  InodeId inode{};
  u64 least = 0;
  u64 most = 0;          // if there is plenty
  bool release = false;  // gives back all that is left
  static auto fields(auto& self) { return field_list(self.inode, self.least, self.most, self.release); }
};

}  // namespace claudefs::meta
