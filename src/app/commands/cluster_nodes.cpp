// `claudefs cluster add-node` and `remove-node`: add a node to a running cluster, or cancel that.
#include <netdb.h>

#include <algorithm>
#include <cstring>

#include <fmt/format.h>

#include "admin/describe.h"
#include "app/cli.h"
#include "app/manage/cluster_access.h"
#include "app/process/process.h"
#include "base/log.h"
#include "cluster/address.h"
#include "meta/nodes.h"
#include "meta/remove_node.h"

namespace claudefs::app {
using namespace std::chrono_literals;
namespace {

struct ClusterNodesFlags {
  std::string file = kClusterFile;
  std::string address;
  std::string rack;
  bool runs = false;  // detected: the node is already part of the cluster
};

// The IP addresses for HOST:PORT, each with the port; empty if this machine cannot resolve the name.
std::vector<std::string> places_of(const std::string& address) {
  const std::size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.c_str(), address.c_str() + colon + 1, &hints, &found) != 0) return {};
  std::vector<std::string> out;
  for (const addrinfo* item = found; item != nullptr; item = item->ai_next)
    out.emplace_back(reinterpret_cast<const char*>(item->ai_addr), item->ai_addrlen);
  ::freeaddrinfo(found);
  return out;
}

bool is_same_place(const std::string& a, const std::string& b) {
  const std::vector<std::string> others = places_of(b);
  return a == b || std::ranges::any_of(places_of(a), [&](const std::string& place) {
           return std::ranges::find(others, place) != others.end();
         });
}

// Finds the node of the cluster to which `address` leads, even under another name: either this node answers
// there, or its address resolves to the same machine and port. Returns the node's address as the cluster
// knows it, or `address` if there is no such node.
runtime::Task<std::string> known_spelling(net::Client& rpc, const cluster::ClusterMap& map,
                                          std::string address) {
  const auto there = co_await net::call(rpc, address, admin::DescribeNode(), 2s).result();
  for (const std::vector<cluster::NodeView>* nodes : {&map.nodes, &map.awaited})
    for (const cluster::NodeView& node : *nodes) {
      const bool answers =
          there && there->message.incarnation != 0 && there->message.incarnation == node.stats.incarnation;
      if (answers || is_same_place(node.address, address)) co_return node.address;
    }
  co_return address;
}

runtime::Task<Result<void>> ask_to_add(runtime::Reactor& reactor, cluster::ClusterSpec spec,
                                       ClusterNodesFlags& options, meta::AddNodeReply& added) {
  ClusterClient cluster = connect_cluster(reactor.env(), spec, {}, 30s);
  Result<void> done = co_await cluster.router->refresh().result();
  if (done) {
    const cluster::ClusterMap map = cluster.router->map();
    options.address = co_await known_spelling(*cluster.rpc, map, options.address);
    options.runs =
        std::ranges::find(map.nodes, options.address, &cluster::NodeView::address) != map.nodes.end();
    const auto reply =
        co_await cluster.router->call(ShardId{0}, meta::AddNode{options.address, options.rack}).result();
    if (reply)
      added = *reply;
    else
      done = fail(reply.error());
  }
  co_await cluster.rpc->stop();
  co_return done;
}

Result<void> add_node(ClusterNodesFlags options, bool with_rack) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(options.file));
  TRY(cluster::check_node_address(options.address));
  if (with_rack && options.rack.empty())
    return fail(
        Errc::invalid_argument,
        "--rack is empty: a label cannot be taken away; a label that no other node has does the same");
  const std::string given = options.address;
  meta::AddNodeReply added;
  TRY(run_on_reactor([&](runtime::Reactor& reactor) { return ask_to_add(reactor, spec, options, added); }));
  fmt::print("{} is node {}{}{}.\n", given, added.id, added.is_new ? "" : " already",
             given == options.address ? "" : ", as " + options.address);
  if (!options.runs)
    fmt::print(
        "With the cluster's file there as well ({}, unchanged), start it there:\n"
        "  claudefs server --node {} --data DIRECTORY\n",
        kClusterFile, added.id);
  if (with_rack)
    fmt::print("Its rack is '{}' now; what has to move for that moves by itself.\n", options.rack);
  return {};
}

Result<void> remove_node(const std::string& file, unsigned node) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(file));
  const NodeId id{static_cast<u16>(node)};
  TRY(call_cluster(spec, meta::RemoveNode{id}));
  fmt::print("Node {} is off the list.\n", id);
  return {};
}

void add_remove_node(Cli& cli, CLI::App* group) {
  auto file = std::make_shared<std::string>(kClusterFile);
  auto node = std::make_shared<unsigned>(0);
  CLI::App* command = group->add_subcommand("remove-node", "take back a node that was added and never came");
  command->final_callback(
      [&cli, file, node] { cli.run = [file, node] { return remove_node(*file, *node); }; });
  command->add_option("--node", *node, "its number, as `claudefs status` has it")
      ->required()
      ->check(CLI::Range(1, 65535));
  add_option(command, "cluster", *file, "the cluster's file")->capture_default_str();
}

}  // namespace

void add_node_commands(Cli& cli, CLI::App* group) {
  auto options = std::make_shared<ClusterNodesFlags>();
  CLI::App* command = group->add_subcommand("add-node", "add a node to a cluster that runs");
  command->final_callback([&cli, command, options] {
    cli.run = [command, options] { return add_node(*options, command->count("--rack") != 0); };
  });
  command->add_option("--address", options->address, "HOST:PORT at which the others and clients reach it")
      ->required();
  command->add_option(
      "--rack", options->rack,
      "a label of what it may fail together with; of a node that is there already: from now on");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
  add_remove_node(cli, group);
}

}  // namespace claudefs::app
