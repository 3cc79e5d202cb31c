// QoS rules: one row in shard 0. The module qos/ applies them. docs/formats/qos.md
#pragma once

#include <array>
#include <map>
#include <string>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

// These three are stored: never renumber.
enum class QosScope : u8 { total, background, tenant, volume, client };
enum class QosResource : u8 { read, write, ops };
enum class QosSetting : u8 { max_read, max_write, max_ops, min_read, min_write, min_ops, weight, p99_us };

inline constexpr std::array kQosScopeNames = {"total", "background", "tenant", "volume", "client"};
inline constexpr std::array kQosResourceNames = {"read", "write", "ops"};
inline constexpr std::array kQosResources = {QosResource::read, QosResource::write, QosResource::ops};
inline constexpr u64 kDefaultQosWeight = 100;

using QosSettings = std::map<QosSetting, u64>;

struct QosRule {
  QosScope scope = QosScope::total;
  std::string name;
  u32 id = 0;  // of a tenant or volume, so that a later one of that name does not inherit the rule
  QosSettings settings;
  static auto fields(auto& self) { return field_list(self.scope, self.name, self.id, self.settings); }

  // These return 0 for what is not set.
  u64 get(QosSetting setting) const { return settings.contains(setting) ? settings.at(setting) : 0; }
  u64 max(QosResource resource) const { return get(static_cast<QosSetting>(resource)); }
  u64 min(QosResource resource) const {
    return get(
        static_cast<QosSetting>(std::to_underlying(QosSetting::min_read) + std::to_underlying(resource)));
  }
};
struct QosRules {
  u64 version = 0;
  std::vector<QosRule> all;  // by scope and name
  static auto fields(auto& self) { return field_list(self.version, self.all); }
};

// To shard 0; level 3. Errors: not_found, too_big, invalid_argument (the rules could not all be kept).
struct SetQos {
  static constexpr u16 kKind = 0x00b0;
  using Reply = Nothing;
  QosScope scope = QosScope::total;
  std::string name;
  QosSettings changes;  // 0 removes a setting, and a rule ends with its last one
  static auto fields(auto& self) { return field_list(self.scope, self.name, self.changes); }
};

class ReadContext;
QosRules load_qos_rules(const ReadContext& context);  // without those of deleted tenants and volumes
u64 qos_version(const ReadContext& context);

}  // namespace claudefs::meta
