// Formats `claudefs status` as text for people and as JSON for scripts.
#include <algorithm>
#include <cmath>

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "data/capacity.h"
#include "data/layouts.h"
#include "manage/reports/clock_report.h"
#include "manage/reports/feature_report.h"
#include "manage/reports/status_report.h"
#include "manage/reports/text.h"
#include "manage/reports/tier_report.h"
#include "manage/reports/upgrade_report.h"

namespace claudefs::manage {
namespace {

const char* state_name(cluster::NodeState state) {
  switch (state) {
    case cluster::NodeState::up:
      return "up";
    case cluster::NodeState::down:
      return "down";
    case cluster::NodeState::unknown:
      break;
  }
  return "unknown";
}

std::string node_tls(const StatusReport& report, NodeId node) {
  return report.tls.contains(node) ? report.tls.at(node) : "unknown";
}

u64 logical_of(const StatusReport& r) { return r.usage.logical_bytes; }
u64 stored_of(const StatusReport& r) { return r.stored_bytes(); }
// The difference between the fullest and the emptiest node, as shares of their space for data.
double skew_of(const StatusReport& r) {
  double least = 1, most = 0;
  for (const cluster::NodeView& node : r.map.nodes) {
    if (node.state != cluster::NodeState::up || node.stats.shard_bytes_max == 0) continue;
    const double share =
        static_cast<double>(node.stats.shard_bytes) / static_cast<double>(node.stats.shard_bytes_max);
    least = std::min(least, share);
    most = std::max(most, share);
  }
  return std::max(most - least, 0.0);
}
// For a few seconds after writes this is a lower bound: arriving bytes may be duplicates, or counted already.
double reduction_of(const StatusReport& r) {
  const u64 stored = std::max(stored_of(r), std::min(stored_of(r) + r.arriving_bytes, logical_of(r)));
  return stored == 0 ? 1.0 : static_cast<double>(logical_of(r)) / static_cast<double>(stored);
}

std::string eta_text(u64 bytes, u64 rate) {
  if (rate == 0) return "time left unknown";
  const u64 seconds = bytes / rate;
  return seconds < 120 ? fmt::format("{} s left", seconds) : fmt::format("{} min left", seconds / 60);
}

std::string scrub_text(const data::ScrubReply& scrub) {
  std::string out = "scrub: ";
  if (scrub.running)
    out += fmt::format("{} of {} read, ", format_size(scrub.pass_bytes), format_size(scrub.pass_total));
  out += scrub.last_complete == 0
             ? "no full pass yet since startup"
             : fmt::format("last full pass ended {:%F %R} UTC", fmt::gmtime(scrub.last_complete));
  return out + fmt::format("; verified {}, damaged copies found {}, repaired {}\n",
                           format_size(scrub.verified_bytes), scrub.found, scrub.repaired);
}

// A table of the devices of those nodes that have two.
std::string devices_text(const StatusReport& report) {
  std::vector<std::vector<std::string>> rows = {{"node", "device", "used", "of", "health", "directory"}};
  for (std::size_t i = 0; i < report.map.nodes.size(); ++i)
    for (const admin::Device& device : report.devices[i])
      if (report.devices[i].size() > 1)
        rows.push_back({std::to_string(report.map.nodes[i].id.value), device.name, format_size(device.used),
                        format_size(device.total), device.fault.empty() ? "good" : "out of service",
                        device.directory});
  return rows.size() == 1 ? "" : "\n" + format_table(rows);
}

std::string racks_text(const StatusReport& report) {
  std::vector<std::string> racks;
  for (const RackReport& rack : report.racks)
    racks.push_back(fmt::format("'{}' with nodes {}", rack.name, fmt::join(rack.nodes, ",")));
  return fmt::format("racks: {}", fmt::join(racks, "; "));
}

// Says that shards do not answer, so that the missing figures do not look like lost files.
std::string not_counted_text(const StatusReport& report) {
  if (report.shards_without_leader == 0) return "";
  return fmt::format("; not counted: {} of {} shards, which have no leader", report.shards_without_leader,
                     report.map.shards.size());
}

std::vector<u16> ids_of(const std::vector<NodeId>& nodes) {
  std::vector<u16> out;
  for (const NodeId node : nodes) out.push_back(node.value);
  return out;
}

nlohmann::json clock_json(const StatusReport& report, std::size_t node) {
  const std::vector<std::optional<i64>>& clocks = report.map.clocks_ahead;
  if (node >= clocks.size() || !clocks[node]) return nullptr;
  return static_cast<double>(*clocks[node]) / 1000;
}

std::string usable_text(const StatusReport& report) {
  const data::Capacity usable = usable_space(report);
  const std::string out =
      fmt::format("usable: {} free of {}", format_size(usable.free_bytes), format_size(usable.total_bytes));
  if (!report.growth_per_day) return out + "\n";
  const std::optional<double> days = days_until_full(report);
  if (!days) return out + "; usage is not growing\n";
  return out + fmt::format("; usage grows by {} a day, full in {}\n",
                           format_size(static_cast<u64>(*report.growth_per_day)),
                           *days > 3650 ? "over ten years" : fmt::format("{:.1f} days", *days));
}

std::string survival_text(const StatusReport& report) {
  const FailuresSurvived survived = failures_survived(report);
  if (survived.all() < 0) return "survives: no failure; some files are unavailable now\n";
  std::string out =
      fmt::format("survives: {} more failed node{}", survived.all(), survived.all() == 1 ? "" : "s");
  if (survived.data && *survived.data != survived.metadata)
    out += fmt::format(" (metadata {}, data {})", survived.metadata, *survived.data);
  return out + (report.storage.unchecked.empty() ? "\n" : ", if the nodes being verified are intact\n");
}

}  // namespace

std::string status_text(const StatusReport& report) {
  std::string out = fmt::format("cluster {}: {}\n\n", report.map.name, report.state);
  std::vector<std::vector<std::string>> rows = {
      {"node", "state", "address", "used", "of", "roles", "release", "tls"}};
  for (std::size_t i = 0; i < report.map.nodes.size(); ++i) {
    const cluster::NodeView& node = report.map.nodes[i];
    rows.push_back({std::to_string(node.id.value), state_name(node.state), node.address,
                    format_size(node.stats.raw_used), format_size(node.stats.raw_total),
                    fmt::format("{}", fmt::join(report.roles[i], ",")),
                    node.stats.version.empty() ? "unknown" : node.stats.version, node_tls(report, node.id)});
  }
  out += format_table(rows);
  out += devices_text(report);
  out += fmt::format("\nredundancy: full {}, degraded {}, at risk {}\n", format_size(report.storage.full),
                     format_size(report.storage.degraded), format_size(report.storage.at_risk));
  out += survival_text(report);
  const data::Layout layout = data::LayoutPolicy(report.map).target();
  out += fmt::format("layout: {}+{} by default", layout.data_shards, layout.parity_shards);
  for (const auto& [volume, redundancy] : report.redundancy)
    out += fmt::format("; volume '{}' {}", volume, redundancy);
  out += "\n";
  out += "level: " + level_text(cluster::formats_of(report.map)) + "\n";
  if (!report.racks.empty()) out += racks_text(report) + "\n";
  if (const std::string clocks = clocks_text(report.map); !clocks.empty()) out += "clocks: " + clocks + "\n";
  if (report.storage.repair_bytes != 0)
    out += fmt::format("rebuild: {} remaining, {}/s, {}\n", format_size(report.storage.repair_bytes),
                       format_size(report.storage.repair_rate),
                       eta_text(report.storage.repair_bytes, report.storage.repair_rate));
  if (const i64 frees = report.storage.restripe_frees; report.storage.restripe_bytes != 0)
    out +=
        fmt::format("restripe: {} remaining, {}/s, {}; {} {}\n", format_size(report.storage.restripe_bytes),
                    format_size(report.storage.restripe_rate),
                    eta_text(report.storage.restripe_bytes, report.storage.restripe_rate),
                    frees >= 0 ? "frees" : "adds parity of", format_size(static_cast<u64>(std::abs(frees))));
  if (!report.map.draining.empty())
    out += fmt::format("drain: {} left on node{} {}\n", to_string(report.draining),
                       report.map.draining.size() == 1 ? "" : "s", fmt::join(report.map.draining, ","));
  if (report.storage.balance_bytes != 0)
    out += fmt::format("balance: {} to move, {}/s, {}; node usage differs by {:.1f} % of capacity\n",
                       format_size(report.storage.balance_bytes), format_size(report.storage.balance_rate),
                       eta_text(report.storage.balance_bytes, report.storage.balance_rate),
                       100 * skew_of(report));
  if (report.storage.reclaimable_bytes != 0)
    out += fmt::format("reclaimable: {}, of which {} by compaction; {}/s\n",
                       format_size(report.storage.reclaimable_bytes),
                       format_size(report.storage.compaction_debt), format_size(report.storage.reclaim_rate));
  out += scrub_text(report.scrub);
  out += fmt::format(
      "space: logical {}, stored {} (reduction {:.2f} x), raw used {} of {}; {} inodes, {} chunks{}\n",
      format_size(logical_of(report)), format_size(stored_of(report)), reduction_of(report),
      format_size(report.raw_used), format_size(report.raw_total), report.usage.inodes, report.storage.chunks,
      not_counted_text(report));
  out += usable_text(report);
  if (report.storage.saved_bytes + report.storage.unreduced_bytes != 0)
    out += fmt::format("recompression: {} saved, {} waiting\n", format_size(report.storage.saved_bytes),
                       format_size(report.storage.unreduced_bytes));
  if (report.tier.state == meta::TierState::on)
    out += fmt::format("object store: {} stored, {} evicted from flash, {} waiting; {}\n",
                       format_size(report.storage.stored_bytes), format_size(report.storage.away_bytes),
                       format_size(report.storage.unstored_bytes), where_of(report.tier.place));
  if (report.usage.trashed_inodes != 0)
    out += fmt::format("trash: {} files, {} of data; included above, and purged when space is short\n",
                       report.usage.trashed_inodes, format_size(report.usage.trashed_bytes));
  out += report.expiry.text();
  out += features_text(report.features, report.node_features);
  for (const std::string& alert : report.alerts) out += "alert: " + alert + "\n";
  return out;
}

static nlohmann::json features_json(const std::vector<admin::Feature>& features) {
  nlohmann::json out = nlohmann::json::object();
  for (const admin::Feature& feature : features)
    out[feature.name] = {{"on", feature.on}, {"why", feature.why}};
  return out;
}

nlohmann::json status_json(const StatusReport& report) {
  using nlohmann::json;
  json nodes = json::array();
  for (std::size_t i = 0; i < report.map.nodes.size(); ++i) {
    const cluster::NodeView& node = report.map.nodes[i];
    json devices = json::array();
    for (const admin::Device& device : report.devices[i])
      devices.push_back({{"name", device.name},
                         {"directory", device.directory},
                         {"used", device.used},
                         {"total", device.total},
                         {"free", device.free},
                         {"fault", device.fault}});
    nodes.push_back({{"id", node.id.value},
                     {"state", state_name(node.state)},
                     {"roles", report.roles[i]},
                     {"address", node.address},
                     {"version", node.stats.version},
                     {"tls", node_tls(report, node.id)},
                     {"maintenance", std::ranges::count(report.map.maintained, node.id) != 0},
                     {"disk_fault", node.stats.disk_fault},
                     {"clock_ahead", clock_json(report, i)},
                     {"devices", devices},
                     {"raw_used", node.stats.raw_used},
                     {"raw_total", node.stats.raw_total},
                     {"shards_led", node.stats.groups_led}});
    if (const auto at = report.node_features.find(node.id); at != report.node_features.end())
      nodes.back()["features"] = features_json(at->second);
  }
  const data::Capacity usable = usable_space(report);
  const std::optional<double> days = days_until_full(report);
  json racks = json::array();
  for (const RackReport& rack : report.racks)
    racks.push_back({{"name", rack.name},
                     {"nodes", rack.nodes.size()},
                     {"lost_bytes", rack.lost_bytes},
                     {"lost_shards", rack.lost_shards}});
  return {{"cluster",
           {{"name", report.map.name},
            {"state", report.state},
            {"tls", tls_setting(report)},
            {"shards", report.map.shards.size()},
            {"shards_without_leader", report.shards_without_leader}}},
          {"upgrade", level_json(cluster::formats_of(report.map))},
          {"nodes", nodes},
          {"redundancy",
           {{"full", report.storage.full},
            {"degraded", report.storage.degraded},
            {"at_risk", report.storage.at_risk},
            {"failures_survived", failures_survived(report).all()},
            {"volumes", report.redundancy},
            {"racks", racks},
            {"missing_shards", report.storage.missing_shards},
            {"unreadable_segments", report.storage.unreadable_segments}}},
          {"rebuild",
           {{"waiting", report.storage.repair_bytes},
            {"done", report.storage.repaired_bytes},
            {"rate", report.storage.repair_rate}}},
          {"restripe",
           {{"waiting", report.storage.restripe_bytes},
            {"frees", report.storage.restripe_frees},
            {"rate", report.storage.restripe_rate}}},
          {"drain",
           {{"nodes", ids_of(report.map.draining)},
            {"leaving", ids_of(report.map.leaving)},
            {"bytes", report.draining.bytes},
            {"shards", report.draining.members}}},
          {"balance",
           {{"waiting", report.storage.balance_bytes},
            {"done", report.storage.balanced_bytes},
            {"rate", report.storage.balance_rate},
            {"skew", skew_of(report)}}},
          {"reclaim",
           {{"reclaimable", report.storage.reclaimable_bytes},
            {"debt", report.storage.compaction_debt},
            {"done", report.storage.reclaimed_bytes},
            {"moved", report.storage.moved_bytes},
            {"rate", report.storage.reclaim_rate}}},
          {"object_store",
           {{"on", report.tier.state == meta::TierState::on},
            {"stored", report.storage.stored_bytes},
            {"only_there", report.storage.away_bytes},
            {"waiting", report.storage.unstored_bytes},
            {"objects", report.storage.blobs}}},
          {"scrub",
           {{"running", report.scrub.running},
            {"read", report.scrub.pass_bytes},
            {"of", report.scrub.pass_total},
            {"last_complete", report.scrub.last_complete},
            {"verified", report.scrub.verified_bytes},
            {"found", report.scrub.found},
            {"repaired", report.scrub.repaired}}},
          {"space",
           {{"logical", logical_of(report)},
            {"stored", stored_of(report)},
            {"raw_used", report.raw_used},
            {"raw_total", report.raw_total},
            {"usable_total", usable.total_bytes},
            {"usable_free", usable.free_bytes},
            {"growth_per_day", report.growth_per_day ? json(std::llround(*report.growth_per_day)) : json()},
            {"days_until_full", days ? json(*days) : json()},
            {"reduction", reduction_of(report)},
            {"inline", report.usage.inline_bytes},
            {"second_tier_saved", report.storage.saved_bytes},
            {"second_tier_waiting", report.storage.unreduced_bytes},
            {"trashed", report.usage.trashed_bytes}}},
          {"counts",
           {{"inodes", report.usage.inodes},
            {"trashed", report.usage.trashed_inodes},
            {"chunks", report.storage.chunks},
            {"segments", report.storage.segments},
            {"shards_not_counted", report.shards_without_leader}}},
          {"features", features_json(report.features)},
          {"expiries", report.expiry.json()},
          {"alerts", report.alerts}};
}

}  // namespace claudefs::manage
