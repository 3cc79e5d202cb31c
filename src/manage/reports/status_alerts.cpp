#include "manage/reports/status_alerts.h"

#include <algorithm>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "data/capacity.h"
#include "manage/reports/clock_report.h"
#include "manage/reports/text.h"
#include "node/disk_watch.h"

namespace claudefs::manage {
namespace {

using events::Severity;

constexpr double kFillingUpDays = 7;
// Nodes need a few seconds to find each other, to choose leaders and to check their data.
constexpr u64 kStartSeconds = 20;

// `object` tells apart the alerts of one kind and node.
void add_alert(StatusReport& report, std::string kind, Severity severity, const std::string& alert,
               std::string object = "") {
  report.alerts.push_back(alert);
  report.topics.push_back(events::topic_of(std::move(kind), severity, alert));
  if (!object.empty()) report.topics.back().object = std::move(object);
}

Severity severity_of(const cluster::Alert& reported) {
  constexpr std::string_view kCritical[] = {"cluster_full", "data_loss", "journal_data_lost", "object_lost"};
  return std::ranges::count(kCritical, reported.kind) != 0 ? Severity::critical : Severity::warning;
}

// Shards can fill before the node does, because some space is reserved for the logs.
bool is_nearly_full(u64 used, u64 total) { return total != 0 && used > total / 100 * 90; }
bool is_nearly_full(const cluster::NodeStats& stats) {
  return is_nearly_full(stats.raw_used, stats.raw_total) ||
         is_nearly_full(stats.shard_bytes, stats.shard_bytes_max);
}

// The table of nodes shows raw space, of which a small node may have much left.
std::string full_node_alert(const cluster::NodeView& node) {
  if (is_nearly_full(node.stats.raw_used, node.stats.raw_total))
    return fmt::format("node {} is over 90 % full: delete data or add a node", node.id);
  return fmt::format(
      "node {} is nearly full: file data takes {} of {}, and the rest is reserved for logs and metadata; "
      "delete data or add a node",
      node.id, format_size(node.stats.shard_bytes), format_size(node.stats.shard_bytes_max));
}

// Other data fills the disk before this node has used the space that it may use.
std::string others_alert(NodeId node, const admin::Device& device) {
  return fmt::format(
      "the disk of node {}'s {} directory {} is nearly full: {} left, of {} that the node may still use; "
      "delete other data on that disk, or give the node a larger one",
      node, device.name, device.directory, format_size(device.free), format_size(device.left()));
}

std::string strangers_alert(const std::vector<NodeId>& nodes) {
  return fmt::format(
      "this cluster was begun twice, and the other incarnation has {} {}: if files are missing here, they "
      "are "
      "there. Stop the nodes of the one that you do not want, and empty their directories",
      nodes.size() == 1 ? "node" : "nodes", fmt::join(nodes, ", "));
}

void judge_space(StatusReport& report, std::size_t at) {
  const cluster::NodeView& node = report.map.nodes[at];
  const std::vector<admin::Device>& devices = report.devices[at];
  // A single device also holds the logs. Their reserved room is gone before the device is nearly full.
  const bool node_is_full = devices.size() <= 1 && is_nearly_full(node.stats);
  const std::size_t before = report.alerts.size();
  for (const admin::Device& device : devices) {
    if (!device.fault.empty() || !(device.is_nearly_full() || node_is_full)) continue;
    if (node::is_filled_by_others(device.free, {device.used, device.total}))
      add_alert(report, "disk_full", Severity::warning, others_alert(node.id, device), device.directory);
    else if (devices.size() > 1)
      add_alert(report, "disk_full", Severity::warning,
                fmt::format(
                    "node {}'s {} device is over 90 % full: {} of {} left in {}; delete data or add capacity",
                    node.id, device.name, format_size(device.available()), format_size(device.total),
                    device.directory),
                device.directory);
  }
  if (node_is_full && report.alerts.size() == before)
    add_alert(report, "disk_full", Severity::warning, full_node_alert(node));
}

void judge_node(StatusReport& report, std::size_t at) {
  const cluster::NodeView& node = report.map.nodes[at];
  if (std::ranges::count(report.locked, node.id) != 0) {
    add_alert(report, "node_locked", Severity::warning,
              fmt::format("node {} at {} is locked: run `claudefs unlock`", node.id, node.address));
    return;
  }
  if (node.state != cluster::NodeState::up) {
    if (std::ranges::count(report.map.maintained, node.id) != 0)
      add_alert(report, "node_maintenance", Severity::info,
                fmt::format("node {} at {} is down for maintenance: start it again when the work is done",
                            node.id, node.address));
    else
      add_alert(report, "node_down", Severity::warning,
                fmt::format("node {} at {} does not answer: start it again, or see its log", node.id,
                            node.address));
    return;
  }
  if (std::ranges::count(report.map.maintained, node.id) != 0)
    add_alert(report, "node_maintenance", Severity::info,
              fmt::format("node {0} is in maintenance and may be stopped: `claudefs node use {0}` ends that",
                          node.id));
  report.raw_used += node.stats.raw_used;
  report.raw_total += node.stats.raw_total;
  const auto advice = [&report](const std::string& with_other_nodes) {
    return report.map.nodes.size() > 1
               ? with_other_nodes
               : "fix the cause and restart the node: no other node has a copy of its data";
  };
  if (!node.stats.disk_fault.empty())
    add_alert(report, "disk_failed", Severity::warning,
              fmt::format("node {}'s disk is out of service: {}; {}", node.id, node.stats.disk_fault,
                          advice(fmt::format("fix the cause and restart the node, or replace the disk and "
                                             "start the node with an empty directory{}",
                                             report.devices[at].size() > 1 ? " (--pair-devices)" : ""))));
  else
    for (const admin::Device& device : report.devices[at])
      if (!device.fault.empty())
        add_alert(
            report, "disk_failed", Severity::warning,
            fmt::format("node {} runs without its disk {}: {}; {}", node.id, device.directory, device.fault,
                        advice("replace it (--pair-devices), or remove it from the node's configuration")),
            device.directory);
  judge_space(report, at);
}

void judge_data(StatusReport& report) {
  const data::StorageSummaryReply& storage = report.storage;
  if (storage.at_risk != 0)
    add_alert(
        report, "data_at_risk", Severity::critical,
        fmt::format("{} would be lost or is unreadable with one more failure", format_size(storage.at_risk)));
  if (storage.missing_shards != 0)
    add_alert(report, "strips_missing", Severity::warning,
              fmt::format("{} strips are lost or damaged: {} are being rebuilt", storage.missing_shards,
                          format_size(storage.missing_bytes)));
  if (storage.unreadable_segments != 0)
    add_alert(
        report, "data_unreadable", Severity::critical,
        fmt::format("{} segments cannot be read: too few intact strips remain; bring back their disks, or "
                    "restore the files that `claudefs fsck` lists",
                    storage.unreadable_segments));
  // With an object store, flash is a cache that is meant to fill.
  if (const std::optional<double> days = days_until_full(report);
      days && *days < kFillingUpDays && report.tier.state != meta::TierState::on)
    add_alert(
        report, "filling_up", Severity::warning,
        fmt::format("the cluster will be full in {:.1f} days at last week's rate: delete data or add a node",
                    *days));
  for (const RackReport& rack : report.racks)
    if (const std::string alert = rack.alert(); !alert.empty())
      add_alert(report, "rack_risk", Severity::warning, alert, rack.name);
}

// Metadata shards that are still on their way to new nodes. Of some the members may not be known yet.
std::size_t shards_on_few_nodes(const cluster::ClusterMap& map) {
  constexpr std::size_t kMembers = 3;
  const std::size_t wanted =
      std::min(kMembers, map.nodes.size() - std::min(map.nodes.size(), map.draining.size()));
  return static_cast<std::size_t>(
      std::ranges::count_if(map.shards, [wanted](const cluster::ShardView& shard) {
        return !shard.replicas.empty() && shard.replicas.size() < wanted;
      }));
}

// Adds the alerts for problems that every start causes for a short time.
void judge_order(StatusReport& report) {
  if (report.shards_without_leader != 0)
    add_alert(
        report, "no_quorum", Severity::critical,
        fmt::format("{} of {} shards have no leader: operations on them wait for a majority of their nodes, "
                    "and their files are not counted here",
                    report.shards_without_leader, report.map.shards.size()));
  if (const std::size_t few = shards_on_few_nodes(report.map); few != 0)
    add_alert(
        report, "replicas_moving", Severity::info,
        fmt::format(
            "{} of {} metadata shards have too few replicas: more are being added; stop no node until then",
            few, report.map.shards.size()));
  std::ranges::sort(report.storage.unchecked);
  if (report.shards_without_leader == 0)
    for (const NodeId node : report.storage.unchecked)
      add_alert(report, "node_checking", Severity::info,
                fmt::format("node {}'s data is being verified, after a restart or a leader change", node));
  std::ranges::sort(report.storage.behind);
  for (const NodeId node : report.storage.behind)
    add_alert(report, "node_behind", Severity::info,
              fmt::format("node {} is catching up with the metadata: stop no other node meanwhile. If this "
                          "lasts, see its log",
                          node));
}

bool any_node(const StatusReport& report, cluster::NodeState state) {
  return std::ranges::any_of(report.map.nodes,
                             [state](const cluster::NodeView& node) { return node.state == state; });
}

// True if all nodes began a moment ago and none is known to be down.
bool is_starting(const StatusReport& report) {
  const bool settled = report.shards_without_leader == 0 && report.storage.unchecked.empty() &&
                       report.storage.behind.empty() && !any_node(report, cluster::NodeState::unknown);
  const bool has_failed_disk = std::ranges::any_of(
      report.map.nodes, [](const cluster::NodeView& node) { return !node.stats.disk_fault.empty(); });
  return !settled && !has_failed_disk && report.longest_up < kStartSeconds &&
         !any_node(report, cluster::NodeState::down);
}

std::string state_of(const StatusReport& report, bool clocks_agree) {
  if (report.shards_without_leader != 0) return "unavailable";
  const data::StorageSummaryReply& storage = report.storage;
  const bool all_well = std::ranges::all_of(report.map.nodes, [](const cluster::NodeView& node) {
    return node.state == cluster::NodeState::up && node.stats.disk_fault.empty();
  });
  const bool all_disks = std::ranges::all_of(report.devices, [](const std::vector<admin::Device>& devices) {
    return std::ranges::all_of(devices, &std::string::empty, &admin::Device::fault);
  });
  const bool whole = storage.missing_shards == 0 && storage.unchecked.empty() && storage.behind.empty() &&
                     storage.degraded + storage.at_risk == 0;
  const bool in_order = clocks_agree && shards_on_few_nodes(report.map) == 0 && report.map.strangers.empty();
  const bool alerted = std::ranges::any_of(report.node_alerts, &cluster::Alert::degrades) ||
                       report.expiry.serves_expired_certificate();
  return all_well && all_disks && whole && in_order && !alerted ? "healthy" : "degraded";
}

}  // namespace

void judge(StatusReport& report) {
  const bool starting = is_starting(report);
  if (!report.map.strangers.empty())
    add_alert(report, "begun_twice", Severity::critical, strangers_alert(report.map.strangers));
  for (std::size_t i = 0; i < report.map.nodes.size(); ++i)
    if (!starting || report.map.nodes[i].state == cluster::NodeState::up) judge_node(report, i);
  // A node that has not come yet is no problem, because nothing depends on it.
  for (const cluster::NodeView& node : report.map.awaited)
    add_alert(
        report, "node_awaited", Severity::info,
        fmt::format(
            "node {0} at {1} was added and has not joined yet: on it, run `claudefs server --node {0} --data "
            "DIRECTORY`",
            node.id, node.address));
  const std::vector<std::string> clocks = clock_alerts(report.map);
  for (const std::string& alert : clocks) add_alert(report, "clock_skew", Severity::warning, alert);
  if (!starting) {
    judge_order(report);
    judge_data(report);
  }
  if (const std::string tls = tls_setting(report); tls == "offered" || tls == "off")
    add_alert(
        report, "tls_optional", Severity::info,
        "TLS is not required: when all nodes are upgraded and `claudefs client list` shows no client without "
        "TLS, run `claudefs cluster tls required`");
  for (const meta::Expiry& each : report.expiry.expiries)
    if (each.due() <= report.expiry.now)
      add_alert(report, each.until <= report.expiry.now ? "credential_expired" : "credential_expiring",
                Severity::warning, expiry_alert(each, report.expiry.now), each.name);
  std::set<std::string> texts(report.alerts.begin(), report.alerts.end());
  for (const cluster::Alert& alert : report.node_alerts)
    if (texts.insert(alert.text).second) add_alert(report, alert.kind, severity_of(alert), alert.text);
  report.state = starting ? "starting" : state_of(report, clocks.empty());
}

events::Observation observation_of(const StatusReport& report) {
  events::Observation seen{.alerts = report.topics,
                           .is_healthy = report.state == "healthy",
                           .is_complete = report.shards_without_leader == 0 && report.state != "starting"};
  for (std::size_t i = 0; i < report.map.nodes.size(); ++i)
    if (report.devices[i].empty()) seen.silent_nodes.push_back(report.map.nodes[i].id);
  if (!seen.is_complete) return seen;
  // `status` has this on its line `redundancy`.
  if (report.storage.degraded != 0)
    seen.alerts.emplace_back(
        "data_degraded", Severity::warning,
        format_size(report.storage.degraded) + " have less than their configured redundancy");
  const data::Capacity usable = data::capacity_of(report.map);  // of all nodes, so that outages bend no trend
  seen.figures.resize(events::kFigureCount);
  seen.figures[events::kUsableTotal] = usable.total_bytes;
  seen.figures[events::kUsableFree] = usable.free_bytes;
  seen.figures[events::kRawTotal] = report.raw_total;
  seen.figures[events::kRawUsed] = report.raw_used;
  seen.figures[events::kLogical] = report.usage.logical_bytes;
  seen.figures[events::kStored] = report.stored_bytes();
  seen.figures[events::kInodes] = report.usage.inodes;
  seen.figures[events::kNodesUp] = report.map.up().size();
  return seen;
}

}  // namespace claudefs::manage
