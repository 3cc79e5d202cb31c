// Write protection of files and snapshots: retention periods, legal holds, and the flags of chattr.
// docs/retention.md. All of it needs level 3. Kinds are on the wire: never renumber.
#pragma once

#include "meta/levels.h"
#include "meta/snapshots.h"

namespace claudefs::meta {

// Inode flags. Checks read only these and never a clock, so shards and clients always agree. Stored: never
// renumber.
inline constexpr u32 kImmutable = 64;    // chattr +i
inline constexpr u32 kAppendOnly = 128;  // chattr +a
inline constexpr u32 kRetained = 1024;   // it has a Retention
inline constexpr u32 kMovable = 2048;    // a retained S3 version: its names may change while one is left
inline constexpr u32 kChattrFlags = kImmutable | kAppendOnly;

inline bool is_protected(const Inode& inode) { return (inode.flags & (kChattrFlags | kRetained)) != 0; }
inline bool is_immutable(const Inode& inode) { return (inode.flags & (kImmutable | kRetained)) != 0; }
inline bool is_retained(const Inode& inode) { return (inode.flags & kRetained) != 0; }
// not_permitted, with the reason why a protected inode or snapshot cannot change.
std::unexpected<Error> write_protected(const Inode& inode);
std::unexpected<Error> write_protected(const Snapshot& snapshot);

// Clients set this attribute to a RetentionChange, and read a RetentionStatus from it. That orders the
// request with their other changes of the inode. It is never listed, so no tool copies it.
inline constexpr const char* kRetentionXattr = "system.claudefs.retention";
// A volume's default retention skips files that have this attribute.
inline constexpr const char* kTransientXattr = "trusted.claudefs.transient";

inline constexpr u64 kSecondsPerYear = 31'557'600;  // 365.25 days
inline constexpr u64 kMaxRetentionSeconds = 100 * kSecondsPerYear;

// In ascending strength. Stored: never renumber.
enum class RetentionMode : u8 { none = 0, governance = 1, compliance = 2 };
const char* name_of(RetentionMode mode);

struct Retention {
  RetentionMode mode = RetentionMode::none;  // none: there is only a hold
  i64 until = 0;                             // seconds since 1970
  u64 deadline_ms = 0;                       // the same on the shard's retention clock; both must pass
  bool legal_hold = false;
  bool operator==(const Retention&) const = default;
  static auto fields(auto& self) {
    return field_list(self.mode, self.until, self.deadline_ms, self.legal_hold);
  }
};

struct RetentionPolicy {  // of a volume
  bool enabled = false;
  RetentionMode default_mode = RetentionMode::none;  // none: files are retained only on request
  u64 default_seconds = 0;
  u64 idle_seconds = 600;  // the default applies to a new file once it is closed and unchanged for so long
  u64 max_seconds = kMaxRetentionSeconds;
  bool operator==(const RetentionPolicy&) const = default;
  static auto fields(auto& self) {
    return field_list(self.enabled, self.default_mode, self.default_seconds, self.idle_seconds,
                      self.max_seconds);
  }
};
// Errors: not_permitted (the policy is off), invalid_argument (too long).
Result<void> check_period_allowed(const RetentionPolicy& policy, u64 seconds);

struct RetentionChange {  // changes what is set
  // A new period ends at `until`, or `seconds` from now. Without a mode it keeps the present one, or gets
  // governance.
  RetentionMode mode = RetentionMode::none;
  i64 until = 0;
  u64 seconds = 0;
  bool clear = false;              // ends the period
  bool bypass_governance = false;  // lets root shorten or end a governance period
  std::optional<bool> legal_hold;
  std::optional<bool> immutable, append_only;
  bool movable = false;                // sets kMovable
  std::optional<u64> if_data_version;  // fails with exists if the file has other content by now
  // For the audit log. A shard cannot find a file's path, so the sender states it.
  std::string path = {};
  std::string volume_name = {};  // the leader fills it in
  bool may_weaken() const { return bypass_governance || legal_hold == false; }
  bool sets_period() const { return until != 0 || seconds != 0; }
  static auto fields(auto& self) {
    return field_list(self.mode, self.until, self.seconds, self.clear, self.bypass_governance,
                      self.legal_hold, self.immutable, self.append_only, self.movable, self.if_data_version,
                      self.path, self.volume_name);
  }
};

struct RetentionStatus {
  u32 flags = 0;  // of the inode
  Retention retention;
  RetentionPolicy policy;  // of its volume
  static auto fields(auto& self) { return field_list(self.flags, self.retention, self.policy); }
};

// To the inode's shard, or for a snapshot to shard 0. not_permitted, invalid_argument
struct SetRetention {
  static constexpr u16 kKind = 0x00e0;
  using Reply = Nothing;
  InodeId inode{};
  SnapshotRef snapshot;
  Caller caller;
  u64 clock_ms = 0;  // the leader fills it in
  RetentionChange change;
  static auto fields(auto& self) {
    return field_list(self.inode, self.snapshot, self.caller, self.clock_ms, self.change);
  }
};
// To shard 0; spans all shards. not_permitted: it is to be turned off while something is retained
struct SetRetentionPolicy {
  static constexpr u16 kKind = 0x00e1;
  using Reply = Nothing;
  VolumeId volume{};
  RetentionPolicy policy;
  static auto fields(auto& self) { return field_list(self.volume, self.policy); }
};

struct VolumeRetention {  // one shard's row for a volume whose policy is on
  RetentionPolicy policy;
  u64 files = 0, snapshots = 0;  // that are retained
  static auto fields(auto& self) { return field_list(self.policy, self.files, self.snapshots); }
};
struct ListRetention {  // query, to any shard
  static constexpr u16 kKind = 0x00e2;
  struct Reply {
    std::map<VolumeId, VolumeRetention> volumes;
    std::map<SnapshotId, Retention> snapshots;  // of `volume`, from shard 0
    static auto fields(auto& self) { return field_list(self.volumes, self.snapshots); }
  };
  VolumeId volume{};  // if not 0, the reply waits for a change of its policy that is under way
  static auto fields(auto& self) { return field_list(self.volume); }
};

}  // namespace claudefs::meta
