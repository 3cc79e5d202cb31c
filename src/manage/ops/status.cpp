// The health, space and redundancy of a cluster, with its nodes and disks. docs/monitoring.md
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <utility>

#include "base/log.h"
#include "manage/cluster_monitor.h"
#include "manage/core/cluster_access.h"
#include "manage/local/local_mounts.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/reports/json_text.h"
#include "manage/reports/load_text.h"
#include "manage/reports/show_status.h"
#include "manage/reports/status_report.h"
#include "manage/reports/text.h"
#include "meta/remove_node.h"

namespace claudefs::manage {
namespace {

using namespace std::chrono_literals;

// An exit status; see docs/monitoring.md.
constexpr int kUnavailable = 3;

// Returns false if the terminal is gone.
bool print(const std::string& text, bool over) {
  if (over && ::isatty(1) != 0) std::fputs("\033[H\033[2J", stdout);
  std::fputs(text.c_str(), stdout);
  return std::fflush(stdout) == 0;
}

bool is_awaited_state(const StatusReport& report, const std::string& awaited) {
  if (awaited.empty()) return report.state != "unavailable";
  return report.state == "healthy" ||
         (awaited == "available" && report.state == "degraded" && failures_survived(report).all() >= 0);
}

std::string with_local_mounts(const StatusReport& report, bool as_json) {
  const std::vector<LocalMount> mounts = ask_local_mounts(report.map);
  if (!as_json) return status_text(report) + local_mounts_text(mounts);
  Json status = status_json(report);
  status["local_mounts"] = local_mounts_json(mounts);
  return json_text(status) + "\n";
}

// Without --wait this is the first answer. Nodes that do not answer may still be starting.
runtime::Task<Result<StatusReport>> await_status(runtime::Env& env, ClusterClient& cluster,
                                                 const StatusOptions& options, const bool& stop) {
  const runtime::Instant deadline = options.timeout_seconds == 0
                                        ? runtime::Instant::never()
                                        : env.now() + std::chrono::seconds(options.timeout_seconds);
  for (;; co_await env.executor().sleep(1s)) {
    Result<StatusReport> report = co_await ask_status(env, *cluster.rpc, *cluster.router).result();
    const bool is_final =
        report ? is_awaited_state(*report, options.wait) : !is_retryable(report.error().code);
    if (is_final || options.wait.empty() || stop || env.now() >= deadline) co_return report;
  }
}

runtime::Task<Result<void>> show(runtime::Reactor& reactor, cluster::ClusterSpec spec, StatusOptions options,
                                 int& exit_code) {
  std::vector<std::string> seeds;
  if (!options.address.empty()) seeds.push_back(options.address);
  ClusterClient cluster = connect_cluster(reactor.env(), spec, std::move(seeds), 3s);
  Result<void> outcome;
  bool stop = false;
  reactor.on_signal([&stop](int) { stop = true; });
  do {
    const Result<StatusReport> report = co_await await_status(reactor.env(), cluster, options, stop).result();
    std::string text;
    if (report) {
      text = with_local_mounts(*report, options.json);
      exit_code = is_awaited_state(*report, options.wait) ? 0 : kUnavailable;
    } else {
      const bool refused = !is_retryable(report.error().code);
      text = (refused ? "the cluster refuses: " : "no node of the cluster answers: ") + report.error().text;
      if (!options.watch) outcome = fail(report.error().code, std::exchange(text, ""));
      if (options.watch) text += "\n";
    }
    if (!print(text, options.watch)) break;
    if (options.watch) co_await reactor.env().executor().sleep(2s);
  } while (options.watch && !stop);
  co_await cluster.rpc->stop();
  co_return outcome;
}

Result<void> show_status_here(Console& console, const Call& call) {
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(console.cluster_file));
  const StatusOptions options{text_of(call, "address"), console.json, call.flag("watch"),
                              text_of(call, "wait"), call.body.value("timeout", 0u)};
  const Result<void> shown = show_status(spec, options, console.exit_code);
  return shown ? shown : fail(explained(shown.error(), console.cluster_file));
}

Result<Json> current_status(const ClusterView& view) {
  if (!view.status)
    return fail(Errc::unavailable, "no node of the cluster answers: " + view.status.error().text);
  return status_json(*view.status);
}

Reply get_health(Context* context, Call) {
  const ClusterView& view = context->gateway->view;
  co_return Json{{"name", context->spec.name},
                 {"state", view.status ? view.status->state : "unreachable"},
                 {"age_seconds", (context->env.now() - view.status_at) / std::chrono::seconds(1)},
                 {"problems", problems_json(diagnose(view.status, view.load))}};
}

Reply get_status(Context* context, Call) {
  Json status = co_await current_status(context->gateway->view);
  status.erase("nodes");  // these are paged
  status["counts"]["nodes"] = context->gateway->view.status->map.nodes.size();
  status["counts"]["nodes_up"] = context->gateway->view.status->map.up().size();
  co_return status;
}

Reply list_nodes(Context* context, Call) {
  Json status = co_await current_status(context->gateway->view);
  const cluster::ClusterMap& map = context->gateway->view.status->map;
  for (std::size_t index = 0; Json& node : status["nodes"]) {
    const NodeId id{node["id"].get<u16>()};
    const auto is_among = [id](const std::vector<NodeId>& nodes) {
      return std::ranges::count(nodes, id) != 0;
    };
    node["mode"] = is_among(map.draining) ? "draining" : is_among(map.maintained) ? "maintenance" : "active";
    node["leaving"] = is_among(map.leaving);
    node["rack"] = index < map.racks.size() ? map.racks[index] : "";
    node.erase("devices");
    ++index;
  }
  co_return std::move(status["nodes"]);
}

void add_latency(const admin::LoadReport& load, Json& disk) {
  const auto node = load.io.find(NodeId{disk["node"].get<u16>()});
  if (node == load.io.end()) return;
  for (const admin::DiskLatency& each : node->second.disks) {
    if (disk["directory"] != each.directory) continue;
    if (each.read.median_us != 0) disk["read_seconds"] = static_cast<double>(each.read.median_us) / 1e6;
    if (each.flush.median_us != 0) disk["flush_seconds"] = static_cast<double>(each.flush.median_us) / 1e6;
  }
}

Reply list_disks(Context* context, Call) {
  Json status = co_await current_status(context->gateway->view);
  Json disks = Json::array();
  for (Json& node : status["nodes"])
    for (Json& device : node["devices"]) disks.emplace_back(std::move(device))["node"] = node["id"];
  for (Json& disk : disks) add_latency(context->gateway->view.load, disk);
  co_return disks;
}

}  // namespace

Result<void> show_status(const cluster::ClusterSpec& spec, StatusOptions options, int& exit_code) {
  log::set_level(log::Level::error);
  return run_on_reactor([&](runtime::Reactor& reactor) { return show(reactor, spec, options, exit_code); });
}

void add_status_operations(Table& table) {
  const Access reads{Role::viewer, Tenants::refused, Audit::never};
  table.add(
      {.command = "status",
       .route = {"GET /status", "getStatus", "Status",
                 "space, redundancy and alerts, refreshed every 5 seconds"},
       .summary = "show health, space and redundancy of a cluster",
       .access = reads,
       .arguments =
           {arg::text("address", "HOST:PORT of any node (default: those of the cluster file)").command_only(),
            arg::flag("--watch", "again every two seconds").command_only(),
            arg::text("--wait", "first wait for this state; available: all files can be used")
                .one_of("healthy|available")
                .excludes("--watch")
                .command_only(),
            arg::number("--timeout",
                        "with --wait: give up after so many seconds, with exit status 3 (default: never)")
                .in("seconds")
                .within(0, UINT32_MAX)
                .needs("--wait")
                .command_only()},
       .run = get_status,
       .local = show_status_here,
       .has_config_option = true});
  table.add({.route = {"GET /health", "getHealth", "Health"},
             .summary = "state and problems, also while the cluster is down",
             .access = reads,
             .run = get_health});
  table.add({.route = {"GET /nodes", "listNodes", "NodePage"},
             .summary = "nodes",
             .access = reads,
             .run = list_nodes});
  table.add({.route = {"GET /disks", "listDisks", "DiskPage"},
             .summary = "disks of the nodes that answer",
             .access = reads,
             .run = list_disks});
}

}  // namespace claudefs::manage
