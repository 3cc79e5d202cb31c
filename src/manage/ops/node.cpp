// The life of a node: drain, maintenance, replacement and removal. docs/cluster.md
#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "manage/core/admin_access.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/local/process.h"
#include "manage/operation.h"
#include "manage/ops/nouns.h"
#include "manage/reports/drain_report.h"
#include "manage/reports/load_text.h"
#include "meta/remove_node.h"

namespace claudefs::manage {
namespace {

using namespace std::chrono_literals;

constexpr unsigned kReplaceMinutes = 60;

bool is_in(const std::vector<cluster::NodeView>& nodes, NodeId id) {
  return std::ranges::find(nodes, id, &cluster::NodeView::id) != nodes.end();
}

bool is_node_number(const std::string& name) {
  return name.find_first_not_of("0123456789") == std::string::npos;
}

Result<void> check_node_name(std::string_view name) {
  if (!is_node_number(std::string(name)) || web::parse_number("", name, UINT16_MAX).value_or(0) != 0)
    return {};
  return fail(Errc::invalid_argument, fmt::format("a node's number is from 1 to 65535, not {}", name));
}

// A command may also name its host or address.
Result<NodeId> node_of(const Context* context, const Call& call) {
  if (context->gateway != nullptr || is_node_number(call.id)) {
    TRY_ASSIGN(const u64 id, web::parse_number("the node", call.id, UINT16_MAX));
    return NodeId{static_cast<u16>(id)};
  }
  const cluster::ClusterMap& map = context->router.map();
  std::vector<NodeId> found;
  for (const std::vector<cluster::NodeView>* nodes : {&map.nodes, &map.awaited})
    for (const cluster::NodeView& node : *nodes)
      if (node.address == call.id || node.address.starts_with(call.id + ":")) found.push_back(node.id);
  if (found.size() == 1) return found.front();
  if (found.empty())
    return fail(Errc::not_found, fmt::format("there is no node {}: `claudefs status` lists them", call.id));
  return fail(Errc::invalid_argument,
              fmt::format("{} has nodes {}: give the number of one", call.id, fmt::join(found, ", ")));
}

Json node_result(const Context* context, NodeId node, bool is_done, std::string_view state) {
  context->show(fmt::format("Node {} {}.\n", node, state));
  return {{"node", node.value}, {"done", is_done}};
}

// Watches until the node is empty or, if it is to leave, off the list.
runtime::Task<Result<void>> wait_until_empty(Context* context, NodeId node, bool leave) {
  runtime::Env& env = context->env;
  cluster::Router& router = context->router;
  DrainReport most;
  // A server that has not heard of it may answer first.
  const runtime::Instant all_know = env.now() + 10s;
  bool begun = false;
  for (;; co_await env.executor().sleep(1s)) {
    if (!co_await router.refresh().result()) continue;  // it goes on all the same
    const cluster::ClusterMap map = router.map();
    if (!is_in(map.nodes, node)) break;
    const bool drains = std::ranges::count(map.draining, node) != 0;
    if (!drains && !begun && env.now() < all_know) continue;
    begun = true;
    if (!drains) {
      co_return fail(Errc::cancelled, fmt::format("somebody takes node {} back into use", node));
    }
    const DrainReport left = co_await ask_what_is_left(env, router, node);
    if (left.is_empty() && !leave) break;
    most.bytes = std::max(most.bytes, left.bytes);
    const std::string phase =
        left.bytes != 0   ? fmt::format("node {}: {} left; data moved:", node, to_string(left))
        : left.is_empty() ? fmt::format("node {} is empty and leaves in some seconds", node)
                          : fmt::format("node {}: {} left", node, to_string(left));
    context->progress(phase, most.bytes - left.bytes, left.bytes != 0 ? most.bytes : 0);
  }

  co_return Result<void>();
}

Reply empty_node(Context* context, NodeId node, bool leave, bool waits) {
  co_await with_fresh_map(context);
  if (leave && is_in(context->router.map().awaited, node)) {
    co_await context->router.call(ShardId{0}, meta::RemoveNode{node});
  } else {
    co_await context->router.call(ShardId{0}, meta::DrainNode{node, true, leave});
    if (waits) {
      context->show(fmt::format(
          "What node {} holds moves to the others. That goes on if you end this command; `claudefs status` "
          "shows how far it is.\n",
          node));
      co_await wait_until_empty(context, node, leave);
    }
  }
  if (!waits)
    co_return node_result(
        context, node, false,
        fmt::format("is being {}; `claudefs status` shows the progress", leave ? "removed" : "drained"));
  co_return node_result(context, node, true,
                        leave ? "is off the list; its server stops by itself"
                              : "is empty; it takes nothing until `claudefs node use` is told its number");
}

template <bool kLeave>
Reply drain_node(Context* context, Call call) {
  const NodeId node = co_await node_of(context, call);
  const bool waits = context->console != nullptr && !call.flag("no_wait");
  co_return co_await empty_node(context, node, kLeave, waits);
}

// The others must not become too few, so the new node comes first.
Reply replace_node(Context* context, Call call) {
  const NodeId old = co_await node_of(context, call);
  const std::vector<cluster::NodeView> before = context->router.map().nodes;
  if (!is_in(before, old))
    co_return fail(Errc::not_found, fmt::format("there is no node {}: `claudefs status` lists them", old));
  if (!call.flag("json")) {
    call.body["minutes"] = kReplaceMinutes;
    const Json made = co_await create_node_token(context, call);
    context->show(
        fmt::format("{0}\n\nIt works once, within {1} minutes. On the new machine:\n  claudefs setup --join "
                    "{2} --token {0}\n",
                    made["token"].get<std::string>(), kReplaceMinutes, made["address"].get<std::string>()));
  }
  std::optional<cluster::NodeView> fresh;
  for (; !fresh; co_await context->env.executor().sleep(1s)) {
    if (!co_await context->router.refresh().result()) continue;
    for (const cluster::NodeView& node : context->router.map().nodes)
      if (!is_in(before, node.id)) fresh = node;
    context->progress("waiting for the new node", 0, 0);
  }
  context->show(fmt::format("Node {} at {} has come.\n", fresh->id, fresh->address));
  co_return co_await empty_node(context, old, true, true);
}

Reply use_node(Context* context, Call call) {
  const NodeId node = co_await node_of(context, call);
  co_await context->router.call(ShardId{0}, meta::DrainNode{node, false, false});
  co_return node_result(context, node, true, "takes data again");
}

Reply maintain_node(Context* context, Call call) {
  const NodeId node = co_await node_of(context, call);
  co_await context->router.call(ShardId{0}, meta::MaintainNode{node, 3600 * call.body["hours"].get<u64>()});
  co_return node_result(context, node, true,
                        "can be stopped. `claudefs node use` ends the maintenance once it is back");
}

Reply put_rack(Context* context, Call call) {
  const NodeId id = co_await node_of(context, call);
  co_await context->router.refresh();
  const cluster::ClusterMap map = context->router.map();
  const cluster::NodeView* const node = map.find(id);
  if (node == nullptr) co_return fail(Errc::not_found, "there is no such node");
  const meta::AddNode op{node->address, *call.text("rack")};
  co_await context->router.call(ShardId{0}, op);
  co_return Json::object();
}

}  // namespace

void add_node_operations(Table& table) {
  constexpr auto kOneLine = Operation::Output::json_line;
  const Access operates{Role::operator_, Tenants::refused, Audit::always},
      administers{Role::admin, Tenants::refused, Audit::always};
  const Argument node = arg::subject("node", "its number, host or address, as `claudefs status` has them")
                            .checked_by(check_node_name);
  const Argument no_wait = arg::flag("--no-wait", "begin, and end this command at once").command_only();
  constexpr const char* kRemoved = "The node can come back only empty, as a new one.";
  table.group("node", "add, drain, maintain, replace and remove nodes");
  table.add({.command = "node drain",
             .route = {"POST /nodes/{node}/drain", "drainNode", "", "start moving all data off a node"},
             .summary = "move all that a node holds to the others; it stays in the cluster",
             .access = operates,
             .arguments = {node, no_wait},
             .run = drain_node<false>,
             .output = kOneLine});
  table.add({.command = "node remove",
             .route = {"POST /nodes/{node}/remove", "removeNode", "",
                       "start draining a node, also a dead one, and then remove it"},
             .summary = "drain a node, also a dead one, and then remove it",
             .access = administers,
             .arguments = {node, no_wait},
             .warning = kRemoved,
             .run = drain_node<true>,
             .output = kOneLine});
  table.add({.command = "node use",
             .route = {"POST /nodes/{node}/use", "useNode"},
             .summary = "end a node's drain or maintenance",
             .access = operates,
             .arguments = {node},
             .run = use_node,
             .output = kOneLine});
  table.add({.command = "node maintenance",
             .route = {"POST /nodes/{node}/maintenance", "maintainNode"},
             .summary = "postpone rebuilds while a node is away for some hours",
             .access = operates,
             .arguments = {node, arg::number("--hours", "after so long its data is rebuilt on the others")
                                     .in("hours")
                                     .within(1, 7 * 24)
                                     .by_default("4")},
             .run = maintain_node,
             .output = kOneLine});
  table.add({.command = "node replace",
             .summary = "show a token for a new node, wait for it, then remove a node, also a dead one",
             .access = administers,
             .arguments = {node},
             .warning = kRemoved,
             .run = replace_node,
             .output = kOneLine});
  table.add(
      {.route = {"PUT /nodes/{node}/rack", "setRack"},
       .summary = "set a node's failure domain",
       .access = administers,
       .arguments = {arg::text("rack", "a label that nodes share if they may fail together").required()},
       .run = put_rack});
}

}  // namespace claudefs::manage
