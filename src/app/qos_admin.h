// QoS rules as users write and read them, for `claudefs qos` and the REST API. docs/qos.md
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "admin/metrics.h"
#include "qos/messages.h"

namespace claudefs::app {

struct QosOption {
  meta::QosSetting setting;
  const char *flag, *field, *help;
};
inline constexpr QosOption kQosOptions[] = {
    {meta::QosSetting::max_read, "max-read", "max_read", "cap on bytes read per second, such as 100MiB"},
    {meta::QosSetting::max_write, "max-write", "max_write", "cap on bytes written per second"},
    {meta::QosSetting::max_ops, "max-ops", "max_ops", "cap on metadata operations per second"},
    {meta::QosSetting::min_read, "min-read", "min_read", "reserved read rate, out of the total"},
    {meta::QosSetting::min_write, "min-write", "min_write", "reserved write rate"},
    {meta::QosSetting::min_ops, "min-ops", "min_ops", "reserved operations per second"},
    {meta::QosSetting::weight, "weight", "weight", "share of a contended cap, 1 to 10000 (default: 100)"},
    {meta::QosSetting::p99_us, "p99", "p99_us", "a volume's latency target, such as 500us, 20ms or 1s"}};

Result<u64> parse_qos_value(const QosOption& option, std::string_view text);
nlohmann::json qos_json(const qos::GetStatus::Reply& status);  // an array of rules
std::string qos_text(const qos::GetStatus::Reply& status);
void collect_qos(const qos::GetStatus::Reply& status, admin::MetricSet& set);

}  // namespace claudefs::app
