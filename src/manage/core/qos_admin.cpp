#include "manage/core/qos_admin.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

using meta::QosSetting;

constexpr double kThrottledShare = 0.8;  // of a cap: the rate of a single second varies around it

bool is_byte_rate(QosSetting setting) {
  return setting < QosSetting::min_ops && setting != QosSetting::max_ops;
}

std::string qos_value_text(QosSetting setting, u64 value) {
  if (value == 0) return "-";
  if (is_byte_rate(setting)) return format_size(value);
  if (setting == QosSetting::p99_us) return fmt::format("{} ms", static_cast<double>(value) / 1000);
  return std::to_string(value);
}

const char* qos_scope_name(const meta::QosRule& rule) {
  return meta::kQosScopeNames.at(std::to_underlying(rule.scope));
}
const char* qos_resource_name(qos::Resource resource) {
  return meta::kQosResourceNames.at(std::to_underlying(resource));
}

}  // namespace

Result<u64> parse_qos_value(const QosOption& option, std::string_view text) {
  if (text == "0") return 0;
  if (is_byte_rate(option.setting)) {
    const u64 bytes = parse_byte_rate(option.flag, text, 1).value_or(0);
    if (bytes != 0) return bytes;
    return fail(Errc::invalid_argument,
                fmt::format("--{} needs a size per second, such as 100MiB, or 0", option.flag));
  }
  const bool is_time = option.setting == QosSetting::p99_us;
  if (const Result<u64> count = parse_count(text); count && !is_time && *count <= UINT32_MAX) return *count;
  if (const auto time = parse_duration(text); time && is_time) return static_cast<u64>(time->count());
  return fail(Errc::invalid_argument, fmt::format("--{} needs a whole number{}", option.flag,
                                                  is_time ? " with a unit: 500us, 20ms or 1s" : ""));
}

nlohmann::json qos_json(const qos::GetStatus::Reply& status) {
  nlohmann::json all = nlohmann::json::array();
  for (const auto& [rule, rates, latency] : status.rules) {
    nlohmann::json item = {{"scope", qos_scope_name(rule)}, {"name", rule.name}};
    for (const QosOption& option : kQosOptions) item[option.field] = rule.get(option.setting);
    for (const auto& [resource, rate] : rates) item["granted"][qos_resource_name(resource)] = rate;
    if (latency.operations != 0) item["attainment"] = latency.attainment();
    all.push_back(std::move(item));
  }
  return all;
}

std::string qos_text(const qos::GetStatus::Reply& status) {
  if (status.rules.empty()) return "no QoS rules; `claudefs qos set` adds one\n";
  std::vector<std::vector<std::string>> rows = {
      {"scope", "name", "read/s", "write/s", "ops/s", "attainment", "rule"}};
  for (const auto& [rule, rates, latency] : status.rules) {
    std::vector<std::string> row = {qos_scope_name(rule), rule.name.empty() ? "-" : rule.name};
    for (const auto& [resource, rate] : rates)
      row.push_back(qos_value_text(static_cast<QosSetting>(resource), rate));
    row.push_back(latency.operations == 0 ? "-" : fmt::format("{:.2f} %", 100 * latency.attainment()));
    std::string& settings = row.emplace_back();
    for (const QosOption& option : kQosOptions)
      if (const u64 value = rule.get(option.setting))
        settings += fmt::format("{}{} {}", settings.empty() ? "" : ", ", option.flag,
                                qos_value_text(option.setting, value));
    rows.push_back(std::move(row));
  }
  return format_table(rows) + (status.backing_off ? "work without a latency target is being slowed\n" : "");
}

std::vector<std::string> describe_throttling(const qos::GetStatus::Reply& status) {
  std::vector<std::string> out;
  for (const qos::RuleStatus& each : status.rules)
    for (const auto& [resource, rate] : each.rates) {
      const u64 cap = each.rule.max(resource);
      if (cap == 0 || static_cast<double>(rate) < kThrottledShare * static_cast<double>(cap)) continue;
      const auto setting = static_cast<QosSetting>(resource);
      out.push_back(fmt::format("The {} {} is at {}/s, and its --max-{} is {}/s.", qos_scope_name(each.rule),
                                each.rule.name.empty() ? "load" : printable_path(each.rule.name),
                                qos_value_text(setting, rate), qos_resource_name(resource),
                                qos_value_text(setting, cap)));
    }
  if (status.backing_off) out.emplace_back("Other work is slowed for a volume that has a --p99 target.");
  return out;
}

void collect_qos(const qos::GetStatus::Reply& status, admin::MetricSet& set) {
  using admin::MetricKind;
  if (status.rules.empty()) return;
  set.add(MetricKind::gauge, "claudefs_qos_backing_off", "1 while work is slowed for a latency target.",
          status.backing_off);
  for (const auto& [rule, rates, latency] : status.rules) {
    for (const auto& [resource, rate] : rates)
      set.add(
          MetricKind::gauge, "claudefs_qos_granted_per_second", "Bytes or operations admitted under a rule.",
          static_cast<double>(rate),
          {{"scope", qos_scope_name(rule)}, {"name", rule.name}, {"resource", qos_resource_name(resource)}});
    if (rule.get(QosSetting::p99_us) != 0)
      set.add(MetricKind::gauge, "claudefs_qos_attainment_ratio",
              "Operations of the last minute that met the latency target.", latency.attainment(),
              {{"volume", rule.name}});
  }
}

}  // namespace claudefs::manage
