// Hash-chained audit logs: one of administrative acts, and one for each volume name that has had audit=on.
// docs/formats/audit.md. All of it needs level 3. Kinds are on the wire: never renumber.
#pragma once

#include "meta/feed.h"
#include "meta/levels.h"

namespace claudefs::meta {

inline constexpr const char* kAdminLog = "";
// A volume has the policy audit=on if its feed has this consumer.
inline constexpr const char* kAuditConsumer = "claudefs.audit";
inline constexpr std::size_t kMaxAuditRecordBytes = 64 << 10;

ShardId shard_of_log(std::string_view log, u16 shard_count);
// A line ends with this member, whose value is the SHA-256 of all before it.
inline constexpr std::string_view kAuditHashMember = R"(,"hash":")";
std::string audit_hash(std::string_view text);

struct AuditHead {
  u64 first = 1, next = 1;                  // the log has the lines from `first` up to below `next`
  std::string hash = std::string(64, '0');  // of line next - 1
  VolumeId volume{};                        // whose changes were recorded last, and how far
  FeedCursor cursor;
  static auto fields(auto& self) {
    return field_list(self.first, self.next, self.hash, self.volume, self.cursor);
  }
};

// --- to shard_of_log() ---

struct AppendAudit {  // conflict: changes after `from` are in the log already
  static constexpr u16 kKind = 0x00e8;
  using Reply = AuditHead;
  std::string log;
  std::vector<std::string> records;  // JSON objects, each on one line
  VolumeId volume{};                 // if not 0, the records are its changes between these cursors
  FeedCursor from, to;
  static auto fields(auto& self) {
    return field_list(self.log, self.records, self.volume, self.from, self.to);
  }
};
struct ReadAudit {  // query
  static constexpr u16 kKind = 0x00e9;
  struct Reply {
    AuditHead head;
    std::vector<std::string> lines;  // fewer than asked if they are long
    static auto fields(auto& self) { return field_list(self.head, self.lines); }
  };
  std::string log;
  u64 from = 0;
  u32 max = 0;
  static auto fields(auto& self) { return field_list(self.log, self.from, self.max); }
};
// Removes some of the lines up to `through`; repeat it until they are gone. conflict: that line has another
// hash
struct TrimAudit {
  static constexpr u16 kKind = 0x00ea;
  using Reply = AuditHead;
  std::string log;
  u64 through = 0;
  std::string hash;
  static auto fields(auto& self) { return field_list(self.log, self.through, self.hash); }
};

}  // namespace claudefs::meta
