// `claudefs node`: empties a node, takes it off the cluster's list, or uses it again.
#include <unistd.h>

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "app/cli.h"
#include "app/manage/admin_access.h"
#include "app/manage/cluster_access.h"
#include "app/manage/enrolment.h"
#include "app/process/process.h"
#include "app/reports/drain_report.h"
#include "base/progress_line.h"
#include "meta/remove_node.h"

namespace claudefs::app {
using namespace std::chrono_literals;
namespace {

constexpr unsigned kReplaceMinutes = 60;

struct NodeFlags {
  std::string file = kClusterFile;
  std::string name;  // as given: a number, a host or an address
  unsigned node = 0;
  bool leave = false;
  bool replace = false;
  unsigned hours = 4;
  bool no_wait = false;
  bool json = false;
  NodeId id() const { return NodeId{static_cast<u16>(node)}; }
};
using NodeShared = std::shared_ptr<NodeFlags>;

bool is_in(const std::vector<cluster::NodeView>& nodes, NodeId id) {
  return std::ranges::find(nodes, id, &cluster::NodeView::id) != nodes.end();
}

bool is_node_number(const std::string& name) {
  return name.find_first_not_of("0123456789") == std::string::npos;
}

runtime::Task<Result<void>> resolve_node(cluster::ClusterMap map, NodeFlags& options) {
  std::vector<NodeId> found;
  for (const std::vector<cluster::NodeView>* nodes : {&map.nodes, &map.awaited})
    for (const cluster::NodeView& node : *nodes)
      if (node.address == options.name || node.address.starts_with(options.name + ":"))
        found.push_back(node.id);
  if (found.empty())
    co_return fail(Errc::not_found,
                   fmt::format("there is no node {}: `claudefs status` lists them", options.name));
  if (found.size() > 1)
    co_return fail(Errc::invalid_argument, fmt::format("{} has nodes {}: give the number of one",
                                                       options.name, fmt::join(found, ", ")));
  options.node = found.front().value;
  co_return Result<void>();
}

// Watches until the node is empty or, if it is to leave, off the list.
runtime::Task<Result<void>> wait_until_empty(runtime::Env& env, cluster::Router& router, NodeFlags options) {
  ProgressLine line(::isatty(2) != 0, monotonic_seconds);
  DrainReport most;
  // A server that has not heard of it may answer first.
  const runtime::Instant all_know = env.now() + 10s;
  bool begun = false;
  for (;; co_await env.executor().sleep(1s)) {
    if (!co_await router.refresh().result()) continue;  // it goes on all the same
    const cluster::ClusterMap map = router.map();
    if (!is_in(map.nodes, options.id())) break;
    const bool drains = std::ranges::count(map.draining, options.id()) != 0;
    if (!drains && !begun && env.now() < all_know) continue;
    begun = true;
    if (!drains) {
      line.end();
      co_return fail(Errc::cancelled, fmt::format("somebody takes node {} back into use", options.id()));
    }
    const DrainReport left = co_await ask_what_is_left(env, router, options.id());
    if (left.is_empty() && !options.leave) break;
    most.bytes = std::max(most.bytes, left.bytes);
    const std::string phase =
        left.bytes != 0   ? fmt::format("node {}: {} left; data moved:", options.id(), to_string(left))
        : left.is_empty() ? fmt::format("node {} is empty and leaves in some seconds", options.id())
                          : fmt::format("node {}: {} left", options.id(), to_string(left));
    line.show(phase, most.bytes - left.bytes, left.bytes != 0 ? most.bytes : 0);
  }
  line.end();
  co_return Result<void>();
}

runtime::Task<Result<void>> drain(runtime::Env& env, cluster::Router& router, NodeFlags options) {
  if (options.leave && is_in(router.map().awaited, options.id())) {
    co_await router.call(ShardId{0}, meta::RemoveNode{options.id()});
    co_return Result<void>();
  }
  co_await router.call(ShardId{0}, meta::DrainNode{options.id(), true, options.leave});
  if (options.no_wait) co_return Result<void>();
  if (!options.json)
    fmt::print(
        "What node {} holds moves to the others. That goes on if you end this command; `claudefs status` "
        "shows how far it is.\n",
        options.id());
  std::fflush(stdout);
  co_return co_await wait_until_empty(env, router, options).result();
}

// The others must not become too few, so the new node comes first.
runtime::Task<Result<void>> replace_node(runtime::Env& env, cluster::Router& router, NodeFlags options) {
  const std::vector<cluster::NodeView> before = router.map().nodes;
  if (!is_in(before, options.id()))
    co_return fail(Errc::not_found,
                   fmt::format("there is no node {}: `claudefs status` lists them", options.id()));
  ProgressLine line(::isatty(2) != 0, monotonic_seconds);
  std::optional<cluster::NodeView> fresh;
  for (; !fresh; co_await env.executor().sleep(1s)) {
    if (!co_await router.refresh().result()) continue;
    const cluster::ClusterMap map = router.map();
    for (const cluster::NodeView& node : map.nodes)
      if (!is_in(before, node.id)) fresh = node;
    line.show("waiting for the new node", 0, 0);
  }
  line.end();
  if (!options.json) fmt::print("Node {} at {} has come.\n", fresh->id, fresh->address);
  co_return co_await drain(env, router, std::move(options)).result();
}

runtime::Task<Result<void>> use_again(runtime::Env&, cluster::Router& router, NodeFlags options) {
  co_await router.call(ShardId{0}, meta::DrainNode{options.id(), false, false});
  co_return Result<void>();
}

runtime::Task<Result<void>> maintain(runtime::Env&, cluster::Router& router, NodeFlags options) {
  co_await router.call(ShardId{0}, meta::MaintainNode{options.id(), u64{3600} * options.hours});
  co_return Result<void>();
}

using NodeWork = runtime::Task<Result<void>> (*)(runtime::Env&, cluster::Router&, NodeFlags);

Result<void> show_replacement_token(const std::string& file) {
  TRY_ASSIGN(const std::string token, make_token(file, "", kReplaceMinutes));
  TRY_ASSIGN(const std::string address, find_join_address(file));
  fmt::print(
      "{0}\n\nIt works once, within {1} minutes. On the new machine:\n  claudefs setup --join {2} --token "
      "{0}\n",
      token, kReplaceMinutes, address);
  std::fflush(stdout);  // the command goes on, and its reader waits for the token
  return {};
}

Result<void> run(NodeFlags options, NodeWork work, const char* end) {
  if (is_node_number(options.name))
    options.node = static_cast<unsigned>(std::stoul(options.name));
  else
    TRY(run_as_admin(options.file, [&](runtime::Env&, ClusterClient& cluster) {
      return resolve_node(cluster.router->map(), options);
    }));
  if (options.replace && !options.json) TRY(show_replacement_token(options.file));
  TRY(run_as_admin(options.file, [&](runtime::Env& env, ClusterClient& cluster) {
    return work(env, *cluster.router, options);
  }));
  if (options.json)
    fmt::print("{}\n", nlohmann::json{{"node", options.node}, {"done", !options.no_wait}}.dump());
  else if (options.no_wait)
    fmt::print("Node {} is being {}; `claudefs status` shows the progress.\n", options.id(),
               options.leave ? "removed" : "drained");
  else
    fmt::print("Node {} {}.\n", options.id(), end);
  return {};
}

CLI::App* add_one(Cli& cli, CLI::App* group, const NodeShared& options, const std::string& name,
                  const std::string& description, NodeWork work, const char* end) {
  CLI::App* command = group->add_subcommand(name, description);
  command->final_callback([&cli, options, work, end, name] {
    options->replace = name == "replace";
    options->leave = options->replace || name == "remove";
    cli.run = [options, work, end] { return run(*options, work, end); };
  });
  command->add_option("node", options->name, "its number, host or address, as `claudefs status` has them")
      ->required()
      ->check([](std::string given) { return is_node_number(given) ? CLI::Range(1, 65535)(given) : ""; });
  command->add_flag("--json", options->json, "for scripts");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
  return command;
}

}  // namespace

void add_node(Cli& cli) {
  CLI::App* group = cli.root.add_subcommand("node", "let a node in, empty one, remove it, or use it again");
  group->require_subcommand(1);
  const auto options = std::make_shared<NodeFlags>();
  CLI::App* drain_command = add_one(
      cli, group, options, "drain", "move all that a node holds to the others; it stays in the cluster",
      drain, "is empty; it takes nothing until `claudefs node use` is told its number");
  CLI::App* remove_command =
      add_one(cli, group, options, "remove",
              "move all that a node holds to the others, also if it is gone for good; then "
              "take it off the list",
              drain, "is off the list; its server stops by itself");
  drain_command->add_flag("--no-wait", options->no_wait, "begin, and end this command at once");
  remove_command->add_flag("--no-wait", options->no_wait, "begin, and end this command at once");
  add_one(cli, group, options, "use", "use a node again that was or is being drained, or end its maintenance",
          use_again, "takes data again");
  CLI::App* maintenance_command =
      add_one(cli, group, options, "maintenance",
              "say that a node will be away for some hours: others do not stand in for it", maintain,
              "can be stopped. `claudefs node use` ends the maintenance once it is back");
  maintenance_command->add_option("--hours", options->hours, "after so long others stand in for it")
      ->check(CLI::Range(1, 7 * 24))
      ->capture_default_str();
  add_one(cli, group, options, "replace",
          "show a token for a new node, wait for it, then remove a node: also one that is gone for good",
          replace_node, "is off the list; its server stops by itself");
  add_node_token(cli, group);
}

}  // namespace claudefs::app
