// Tenants: groups of volumes with one quota and one deduplication domain. Level 3. docs/formats/qos.md
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "meta/quota.h"
#include "meta/volumes.h"

namespace claudefs::meta {

struct Tenant {
  u32 id = 0;  // never reused
  std::string name;
  QuotaSubject quota_subject() const { return {QuotaKind::tenant, {}, id}; }
  static auto fields(auto& self) { return field_list(self.id, self.name); }
};

// From shard 0 to every shard, which stores it. A volume never changes its tenant.
struct TenantVolume {
  static constexpr u16 kKind = 0x00b8;
  using Reply = Nothing;
  VolumeId volume{};
  u32 tenant = 0;
  bool shares_key = false;  // it is in the tenant's deduplication domain, and not in its own
  static auto fields(auto& self) { return field_list(self.volume, self.tenant, self.shares_key); }
};

// From shard 0 to the home of the tenant's quota, for its errors. An empty name removes it.
struct NameTenant : Tenant {
  static constexpr u16 kKind = 0x00be;
  using Reply = Nothing;
};

// --- to shard 0 ---

struct CreateTenant {  // exists, invalid_argument, too_big
  static constexpr u16 kKind = 0x00b4;
  using Reply = Tenant;
  std::string name;
  static auto fields(auto& self) { return field_list(self.name); }
};
struct DeleteTenant {  // not_found, not_empty
  static constexpr u16 kKind = 0x00b5;
  using Reply = Tenant;
  std::string name;
  static auto fields(auto& self) { return field_list(self.name); }
};
struct ListTenants {  // query
  static constexpr u16 kKind = 0x00b6;
  struct Reply {
    std::vector<Tenant> tenants;        // by name
    std::vector<TenantVolume> volumes;  // active ones
    static auto fields(auto& self) { return field_list(self.tenants, self.volumes); }
  };
  static auto fields(auto&) { return field_list(); }
};
// Creates the volume and gives it its tenant in one transaction. Also: not_found, not_permitted
struct CreateTenantVolume : CreateVolume {
  static constexpr u16 kKind = 0x00bd;
  std::string tenant;
  bool shares_key = false;
  codec::DomainKey proposed = {};  // by the leader, in case the tenant has no key yet
  static auto fields(auto& self) {
    return join_fields(field_list(self.tenant, self.shares_key, self.proposed), CreateVolume::fields(self));
  }
};

class ApplyContext;
class ReadContext;
u32 tenant_of(const ReadContext& context, VolumeId volume);  // in any shard; 0: none
std::string quota_subject_name(const ReadContext& context, const QuotaSubject& subject);  // in its home shard
Result<Tenant> find_tenant(const ReadContext& context, std::string_view name);
std::unexpected<Error> no_such_tenant(std::string_view name);
void inherit_tenant(ApplyContext& context, VolumeId source, VolumeId clone);

}  // namespace claudefs::meta
