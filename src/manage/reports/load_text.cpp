#include "manage/reports/load_text.h"

#include <algorithm>
#include <span>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "manage/core/qos_admin.h"
#include "manage/reports/text.h"

namespace claudefs::manage {
namespace {

std::span<const admin::LoadRow> busiest_rows(const std::vector<admin::LoadRow>& rows, std::size_t max_rows) {
  return {rows.data(), std::min(rows.size(), max_rows)};
}

std::string throughput_text(double bytes) { return format_size(static_cast<u64>(bytes)) + "/s"; }
std::string latency_text(const admin::LoadRow& row) {
  return fmt::format("{:.2f} ms", row.mean_latency_seconds() * 1000);
}

std::string load_table(const char* title, std::span<const admin::LoadRow> rows) {
  std::vector<std::vector<std::string>> cells = {{"OPS/S", "READ", "WRITE", "LATENCY", title}};
  for (const admin::LoadRow& row : rows)
    cells.push_back({format_rate(row.operations), throughput_text(row.read_bytes),
                     throughput_text(row.written_bytes), latency_text(row), row.name});
  return "\n" + format_table(cells);
}

}  // namespace

std::string load_summary(const admin::LoadRow& row) {
  if (row.operations == 0) return "no activity reported";
  return fmt::format("{} operations/s, read {}, write {}, mean latency {}", format_rate(row.operations),
                     throughput_text(row.read_bytes), throughput_text(row.written_bytes), latency_text(row));
}

std::string load_text(const admin::LoadReport& report, std::size_t max_rows) {
  std::string out = load_summary(report.total) + "\n";
  if (!report.silent_nodes.empty())
    out +=
        fmt::format("mounts may be missing: no figures from node {}\n", fmt::join(report.silent_nodes, ", "));
  for (const std::string& limit : describe_throttling(report.qos)) out += "throttled: " + limit + "\n";
  if (report.clients.empty()) return out;
  return out + load_table("VOLUME", busiest_rows(report.volumes, max_rows)) +
         load_table("CLIENT", busiest_rows(report.clients, max_rows)) +
         load_table("UID", busiest_rows(report.users, max_rows)) +
         (report.jobs.empty() ? "" : load_table("JOB", busiest_rows(report.jobs, max_rows)));
}

nlohmann::json load_json(const admin::LoadRow& row) {
  return {{"operations_per_second", row.operations},
          {"read_bytes_per_second", row.read_bytes},
          {"written_bytes_per_second", row.written_bytes},
          {"mean_latency_seconds", row.mean_latency_seconds()}};
}

nlohmann::json load_json(const admin::LoadReport& report, std::size_t max_rows) {
  const auto list = [max_rows](const std::vector<admin::LoadRow>& rows) {
    nlohmann::json all = nlohmann::json::array();
    for (const admin::LoadRow& row : busiest_rows(rows, max_rows))
      all.emplace_back(load_json(row))["name"] = row.name;
    return all;
  };
  nlohmann::json silent = nlohmann::json::array();
  for (const NodeId node : report.silent_nodes) silent.push_back(node.value);
  return {{"total", load_json(report.total)},
          {"volumes", list(report.volumes)},
          {"clients", list(report.clients)},
          {"users", list(report.users)},
          {"jobs", list(report.jobs)},
          {"throttled", describe_throttling(report.qos)},
          {"silent_nodes", silent}};
}

}  // namespace claudefs::manage
