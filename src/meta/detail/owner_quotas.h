// Limits of users and groups that shards enforce without having heard of each one: defaults and imports.
// docs/architecture/quotas.md#defaults-and-imports. Kinds are on the wire: never renumber.
#pragma once

#include "meta/context.h"
#include "meta/detail/keys.h"
#include "meta/quota_changes.h"

namespace claudefs::meta {

// The figures for which a shard needs a grant.
struct Metering {
  bool bytes = false;
  bool inodes = false;
  bool any() const { return bytes || inodes; }
  bool operator==(const Metering&) const = default;
  Metering operator|(const Metering& other) const { return {bytes || other.bytes, inodes || other.inodes}; }
  static auto fields(auto& self) { return field_list(self.bytes, self.inodes); }
};
inline Metering metering_for(const QuotaLimits& limits) {
  return {limits.limits_bytes(), limits.limits_inodes()};
}

// In every shard, for all users or all groups of a volume.
struct OwnersRecord {
  QuotaLimits defaults;
  Metering imported;  // what ChangeQuotas has ever limited for a single owner
  Metering swept;     // of the ids below `next`
  Metering unswept;   // of the others
  u64 next = 0;
  Hlc since{};  // when the metering last grew
  Metering of(u64 id) const { return id < next ? swept : unswept; }
  static auto fields(auto& self) {
    return field_list(self.defaults, self.imported, self.swept, self.unswept, self.next, self.since);
  }
};

struct OwnersToSweep {
  QuotaSubject owners;  // a default subject
  Metering imported;
  static auto fields(auto& self) { return field_list(self.owners, self.imported); }
};

struct QuotaChangeRecord {  // in shard 0
  u64 token = 0;
  u32 awaited = 0;
  std::vector<OwnersToSweep> sweeps;  // not sent yet
  static auto fields(auto& self) { return field_list(self.token, self.awaited, self.sweeps); }
};

struct RecordQuotas {  // from shard 0: the changes of which this shard is the home, and all defaults
  static constexpr u16 kKind = 0x0493;
  using Reply = Nothing;
  std::vector<QuotaChange> changes;
  static auto fields(auto& self) { return field_list(self.changes); }
};
// From shard 0, when all homes have the new limits. It is stored, with the sweeps that are left.
struct SweepOwners {
  static constexpr u16 kKind = 0x0494;
  using Reply = Nothing;
  std::vector<OwnersToSweep> sweeps;
  static auto fields(auto& self) { return field_list(self.sweeps); }
};
struct ContinueOwnerSweep {  // proposed by the leader
  static constexpr u16 kKind = 0x0495;
  using Reply = Nothing;
  static auto fields(auto&) { return field_list(); }
};
struct QuotaPhaseDone {  // to shard 0: the sender has finished RecordQuotas or SweepOwners
  static constexpr u16 kKind = 0x0496;
  using Reply = Nothing;
  static auto fields(auto&) { return field_list(); }
};
// A command waits for these messages, although their kinds are among the data plane's.
constexpr bool is_quota_change_message(u16 kind) {
  return kind >= RecordQuotas::kKind && kind <= QuotaPhaseDone::kKind;
}

enum class OwnerTable : char { change = 'c', owners = 'o', sweeps = 's', exempt = 'x', soft_alert = 'a' };
inline std::string owner_table_key(OwnerTable table) {
  return Key(Table::machine).text("D").take() + static_cast<char>(table);
}
inline std::string owner_table_key(OwnerTable table, const QuotaSubject& subject) {
  return owner_table_key(table) + quota_key(Table::quota_use, subject).substr(1);
}
inline QuotaSubject subject_of_owner_table_key(std::string_view key) {
  return subject_of_quota_key(key.substr(2));
}

// Empty for a subject that is no user or group.
inline OwnersRecord load_owners(const ReadContext& context, const QuotaSubject& owner) {
  if (!is_owner_kind(owner.kind)) return {};
  return context.load<OwnersRecord>(owner_table_key(OwnerTable::owners, default_subject_of(owner)))
      .value_or(OwnersRecord{});
}
inline bool is_sweeping_owners(const ReadContext& context) {
  return context.get(owner_table_key(OwnerTable::sweeps)).has_value();
}

// These work at the subject's home. `own`: the limits of its QuotaLimitRecord.
QuotaLimits limits_in_force(const ReadContext& home, const QuotaSubject& subject, const QuotaLimits& own);
// Tells no shard. `exempts`: limits of 0 replace the default, instead of returning the subject to it.
void store_own_limits(ApplyContext& home, const QuotaSubject& subject, const QuotaLimits& limits,
                      bool exempts);
// Stores them, and tells every shard. `within`: the quota directory around a directory, if that is new.
void announce_limits(ApplyContext& home, const QuotaSubject& subject, const QuotaLimits& limits,
                     InodeId within);

}  // namespace claudefs::meta
