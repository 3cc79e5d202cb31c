// When the content of a volume goes to the object store, and when it leaves flash: docs/volumes.md, "Object
// store". Shard 0 decides it and tells every shard. Kinds are on the wire: never renumber.
#pragma once

#include <string>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

class ReadContext;

// Stored: never renumber.
enum class TierUse : u8 {
  cache = 0,   // at once, and leaves flash when room is short
  tiered = 1,  // when nobody has used it for some time; then it leaves flash as well
  off = 2,     // never, and stays on flash
};
struct TierPolicy {
  TierUse use = TierUse::cache;
  u64 after_seconds = 0;  // of `tiered`
  bool operator==(const TierPolicy&) const = default;
  static auto fields(auto& self) { return field_list(self.use, self.after_seconds); }
};
inline constexpr u64 kTierAfterUsual = 30 * 86400;
inline constexpr u64 kTierAfterMost = u64{3650} * 86400;

// --- to shard 0 ---

// not_found (the volume), invalid_argument, not_permitted (`off` for a volume that shares content),
// unsupported (some nodes run an older release)
struct SetTierPolicy {
  static constexpr u16 kKind = 0x01bc;
  using Reply = Nothing;
  std::string volume;
  TierPolicy policy;
  static auto fields(auto& self) { return field_list(self.volume, self.policy); }
};
struct ReadTierPoliciesReply {
  struct Row {
    VolumeId volume{};
    TierPolicy policy;
    bool told = false;  // every shard knows
    static auto fields(auto& self) { return field_list(self.volume, self.policy, self.told); }
  };
  std::vector<Row> rows;
  static auto fields(auto& self) { return field_list(self.rows); }
};
struct ReadTierPolicies {  // query: the volumes for which it was ever set
  static constexpr u16 kKind = 0x01bd;
  using Reply = ReadTierPoliciesReply;
  static auto fields(auto&) { return field_list(); }
};

// --- to every shard ---

struct TellTierPolicy {  // from shard 0
  static constexpr u16 kKind = 0x01be;
  using Reply = Nothing;
  VolumeId volume{};
  TierPolicy policy;
  static auto fields(auto& self) { return field_list(self.volume, self.policy); }
};

// As far as this shard knows. What a deleted volume said stays known, since content of it may still be there.
TierPolicy tier_policy_of(const ReadContext& context, VolumeId volume);
bool any_volume_tiers(const ReadContext& context);  // that some volume has tier=tiered

// Files of volumes with tier=tiered that were read lately, though their content is old: it is to stay on
// flash. Looks at some inodes of this shard, behind `after`.
struct UsedFiles {
  struct File {
    InodeId inode{};
    Hlc until{};
  };
  std::vector<File> files;
  InodeId last{};
  bool more = false;  // ask again with `last`
};
UsedFiles list_used_files(const ReadContext& context, InodeId after, std::size_t inodes, Hlc now);

}  // namespace claudefs::meta
