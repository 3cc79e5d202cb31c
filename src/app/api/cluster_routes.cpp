#include <algorithm>

#include "app/api/api.h"
#include "app/reports/load_text.h"
#include "meta/remove_node.h"

namespace claudefs::app::api {
using web::Call;
using web::Json;
using web::Reply;
namespace {

constexpr std::size_t kLoadRows = 50;

Result<Json> current_status(const ClusterView& view) {
  if (!view.status)
    return fail(Errc::unavailable, "no node of the cluster answers: " + view.status.error().text);
  return status_json(*view.status);
}

Reply get_health(Context* context, Call) {
  const ClusterView& view = context->view;
  co_return Json{{"name", context->spec.name},
                 {"state", view.status ? view.status->state : "unreachable"},
                 {"age_seconds", (context->env.now() - view.status_at) / std::chrono::seconds(1)},
                 {"problems", problems_json(diagnose(view.status, view.load))}};
}

Reply get_status(Context* context, Call) {
  Json status = co_await current_status(context->view);
  status.erase("nodes");  // these are paged
  status["counts"]["nodes"] = context->view.status->map.nodes.size();
  status["counts"]["nodes_up"] = context->view.status->map.up().size();
  co_return status;
}

Reply get_load(Context* context, Call) { co_return load_json(context->view.load, kLoadRows); }

Reply get_load_history(Context* context, Call) {
  Json samples = Json::array();
  for (const ClusterView::Sample& sample : context->view.history)
    samples.emplace_back(load_json(sample.load))["time"] = sample.time.ns / 1'000'000'000;
  co_return samples;
}

Reply list_nodes(Context* context, Call call) {
  Json status = co_await current_status(context->view);
  const cluster::ClusterMap& map = context->view.status->map;
  for (std::size_t index = 0; Json & node : status["nodes"]) {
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
  co_return web::page_of(call, std::move(status["nodes"]));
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

Reply list_disks(Context* context, Call call) {
  Json status = co_await current_status(context->view);
  Json disks = Json::array();
  for (Json& node : status["nodes"])
    for (Json& device : node["devices"]) disks.emplace_back(std::move(device))["node"] = node["id"];
  for (Json& disk : disks) add_latency(context->view.load, disk);
  co_return web::page_of(call, std::move(disks));
}

Result<NodeId> node_of(const Call& call) {
  TRY_ASSIGN(const u64 id, web::parse_number("the node", call.id, UINT16_MAX));
  return NodeId{static_cast<u16>(id)};
}

Reply set_draining(Context* context, bool drain, Call call) {
  const NodeId node = co_await node_of(call);
  co_await context->router.call(ShardId{0}, meta::DrainNode{node, drain, false});
  co_return Json::object();
}

Reply begin_maintenance(Context* context, Call call) {
  const NodeId node = co_await node_of(call);
  const u64 hours = co_await call.number_in("hours", 1, 168, 4);
  co_await context->router.call(ShardId{0}, meta::MaintainNode{node, hours * 3600});
  co_return Json::object();
}

Reply remove_node(Context* context, Call call) {
  const NodeId node = co_await node_of(call);
  co_await context->router.refresh();
  const std::vector<cluster::NodeView> awaited = context->router.map().awaited;
  if (std::ranges::count(awaited, node, &cluster::NodeView::id) != 0)
    co_await context->router.call(ShardId{0}, meta::RemoveNode{node});
  else
    co_await context->router.call(ShardId{0}, meta::DrainNode{node, true, true});
  co_return Json::object();
}

Reply put_rack(Context* context, Call call) {
  const NodeId id = co_await node_of(call);
  co_await context->router.refresh();
  const cluster::ClusterMap map = context->router.map();
  const cluster::NodeView* const node = map.find(id);
  if (node == nullptr) co_return fail(Errc::not_found, "there is no such node");
  const meta::AddNode op{node->address, *call.text("rack")};
  if (op.rack.empty()) co_return fail(Errc::invalid_argument, "a rack label can be changed, but not removed");
  co_await context->router.call(ShardId{0}, op);
  co_return Json::object();
}

}  // namespace

std::vector<web::Route> cluster_routes(Context* context) {
  using std::bind_front;
  using web::Role;
  return {
      {"GET", "/health", Role::viewer, bind_front(get_health, context)},
      {"GET", "/status", Role::viewer, bind_front(get_status, context)},
      {"GET", "/load", Role::viewer, bind_front(get_load, context)},
      {"GET", "/load/history", Role::viewer, bind_front(get_load_history, context)},
      {"GET", "/nodes", Role::viewer, bind_front(list_nodes, context)},
      {"GET", "/disks", Role::viewer, bind_front(list_disks, context)},
      {"POST", "/nodes/{}/drain", Role::operator_, bind_front(set_draining, context, true)},
      {"POST", "/nodes/{}/remove", Role::admin, bind_front(remove_node, context)},
      {"PUT",
       "/nodes/{}/rack",
       Role::admin,
       bind_front(put_rack, context),
       {{"rack", web::Field::text, true}}},
      {"POST", "/nodes/{}/use", Role::operator_, bind_front(set_draining, context, false)},
      {"POST",
       "/nodes/{}/maintenance",
       Role::operator_,
       bind_front(begin_maintenance, context),
       {{"hours", web::Field::number}}},
  };
}

}  // namespace claudefs::app::api
