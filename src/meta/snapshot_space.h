// The space that a tenant's snapshots keep, and its limit: docs/formats/qos.md. All requests go to shard 0.
// Kinds are on the wire: never renumber.
#pragma once

#include <map>

#include "meta/levels.h"
#include "meta/operations.h"

namespace claudefs::meta {

struct TenantSnapshotSpace {  // cannot grow, because it stands inside others
  u64 bytes = 0;              // file content that only snapshots have, as last measured
  u64 limit = 0;              // 0: none
  static auto fields(auto& self) { return field_list(self.bytes, self.limit); }
};

struct SetSnapshotLimit {  // not_found
  static constexpr u16 kKind = 0x02c2;
  using Reply = Nothing;
  std::string tenant;
  u64 bytes = 0;  // 0: none
  static auto fields(auto& self) { return field_list(self.tenant, self.bytes); }
};
struct NoteSnapshotSpace {  // proposed by the leader
  static constexpr u16 kKind = 0x02c3;
  using Reply = Nothing;
  u32 tenant = 0;
  u64 bytes = 0;
  static auto fields(auto& self) { return field_list(self.tenant, self.bytes); }
};
struct ListSnapshotSpace {  // query
  static constexpr u16 kKind = 0x02c4;
  struct Reply {
    std::map<u32, TenantSnapshotSpace> tenants;  // by id; without those whose figures are both 0
    static auto fields(auto& self) { return field_list(self.tenants); }
  };
  static auto fields(auto&) { return field_list(); }
};

}  // namespace claudefs::meta
