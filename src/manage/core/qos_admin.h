// QoS rules as users write and read them, for `claudefs qos` and the REST API. docs/qos.md
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "admin/metrics.h"
#include "qos/messages.h"

namespace claudefs::manage {

struct QosOption {
  meta::QosSetting setting;
  const char *flag, *field;
};
inline constexpr QosOption kQosOptions[] = {{meta::QosSetting::max_read, "max-read", "max_read"},
                                            {meta::QosSetting::max_write, "max-write", "max_write"},
                                            {meta::QosSetting::max_ops, "max-ops", "max_ops"},
                                            {meta::QosSetting::min_read, "min-read", "min_read"},
                                            {meta::QosSetting::min_write, "min-write", "min_write"},
                                            {meta::QosSetting::min_ops, "min-ops", "min_ops"},
                                            {meta::QosSetting::weight, "weight", "weight"},
                                            {meta::QosSetting::p99_us, "p99", "p99_us"}};

Result<u64> parse_qos_value(const QosOption& option, std::string_view text);
nlohmann::json qos_json(const qos::GetStatus::Reply& status);  // an array of rules
std::string qos_text(const qos::GetStatus::Reply& status);
// A sentence for each limit that holds work back now.
std::vector<std::string> describe_throttling(const qos::GetStatus::Reply& status);
void collect_qos(const qos::GetStatus::Reply& status, admin::MetricSet& set);

}  // namespace claudefs::manage
