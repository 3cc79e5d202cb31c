// `claudefs cluster init`: creates the file that all nodes and clients of a cluster share.
#include <algorithm>
#include <charconv>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/manage/cluster_access.h"
#include "app/process/process.h"
#include "cluster/address.h"

namespace claudefs::app {
namespace {

struct ClusterFlags {
  std::string name = "claudefs";
  std::vector<std::string> nodes;
  std::vector<std::string> racks;
  std::string out = "cluster.toml";
  unsigned shards = kDefaultShards;
  unsigned trash_hours = 24;
};

// "ID=VALUE"
Result<std::pair<NodeId, std::string>> parse_of_node(std::string_view option, const std::string& text,
                                                     std::string_view value) {
  NodeId node{};
  const std::size_t equals = text.find('=');
  const char* end = text.data() + std::min(equals, text.size());
  const auto [at, error] = std::from_chars(text.data(), end, node.value);
  if (equals == std::string::npos || error != std::errc() || at != end || node.value == 0)
    return fail(Errc::invalid_argument,
                fmt::format("{} {}: write ID={} with an ID from 1", option, text, value));
  return std::pair(node, text.substr(equals + 1));
}

// Splits "1=a,2=b" as if each part had its own flag. A comma without a following "ID=" belongs to the value.
std::vector<std::string> one_a_node(const std::vector<std::string>& given) {
  std::vector<std::string> out;
  for (const std::string& text : given)
    for (std::size_t from = 0, comma = 0; from < text.size(); from = comma + 1) {
      comma = from;
      do {
        comma = std::min(text.find(',', comma + 1), text.size());
      } while (comma != text.size() &&
               text.find_first_not_of("0123456789", comma + 1) != text.find('=', comma + 1));
      out.push_back(text.substr(from, comma - from));
    }
  return out;
}

// Maps different spellings of the same address to one.
std::string common_spelling(std::string address) {
  std::ranges::transform(address, address.begin(), [](unsigned char c) { return std::tolower(c); });
  const std::size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  if (host.ends_with('.')) host.pop_back();
  if (host == "localhost" || host == "[::1]") host = "127.0.0.1";
  return host + address.substr(colon);
}

Result<void> check_nodes(const std::vector<cluster::NodeSpec>& nodes) {
  for (auto node = nodes.begin(); node != nodes.end(); ++node) {
    TRY(cluster::check_node_address(node->address));
    for (auto other = nodes.begin(); other != node; ++other)
      if (common_spelling(other->address) == common_spelling(node->address))
        return fail(Errc::invalid_argument,
                    fmt::format("nodes {} and {} have the same address, {}: each needs "
                                "its own",
                                other->id, node->id, node->address));
  }
  return {};
}

Result<void> set_racks(const std::vector<std::string>& racks, std::vector<cluster::NodeSpec>& nodes) {
  for (const std::string& text : one_a_node(racks)) {
    TRY_ASSIGN(auto rack, parse_of_node("--rack", text, "LABEL"));
    const auto node = std::ranges::find(nodes, rack.first, &cluster::NodeSpec::id);
    if (node == nodes.end())
      return fail(Errc::invalid_argument, fmt::format("--rack {}: there is no --node {}", text, rack.first));
    node->rack = std::move(rack.second);
  }
  return {};
}

Result<void> init(const ClusterFlags& options) {
  std::vector<cluster::NodeSpec> nodes;
  for (const std::string& text : one_a_node(options.nodes)) {
    TRY_ASSIGN(auto node, parse_of_node("--node", text, "HOST:PORT"));
    nodes.push_back({node.first, std::move(node.second)});
  }
  TRY(check_nodes(nodes));
  TRY(set_racks(options.racks, nodes));
  std::sort(nodes.begin(), nodes.end(), [](const auto& a, const auto& b) { return a.id < b.id; });
  if (read_file(options.out))
    return fail(Errc::exists,
                fmt::format("{} exists; a cluster file is made once: choose another --out", options.out));
  TRY_ASSIGN(const cluster::ClusterSpec spec,
             make_cluster(options.name, nodes, static_cast<u16>(options.shards), options.trash_hours));
  TRY_ASSIGN(const cluster::ClusterSpec checked, cluster::parse_spec(cluster::format_spec(spec)));
  TRY(write_file(options.out, cluster::format_spec(checked), 0600));
  fmt::print(
      "{} made. Copy it (it holds the secret: keep it 0600) to every node as {}, then on each:\n"
      "  claudefs server --node ID --data DIRECTORY\n",
      options.out, kClusterFile);
  return {};
}

}  // namespace

void add_cluster(Cli& cli) {
  CLI::App* group = cli.root.add_subcommand("cluster", "make a cluster's file, add nodes");
  group->require_subcommand(1);
  auto options = std::make_shared<ClusterFlags>();
  CLI::App* command = group->add_subcommand("init", "make the file that all nodes and clients share");
  command->final_callback([&cli, options] { cli.run = [options] { return init(*options); }; });
  command->add_option("--name", options->name, "the cluster's name")->capture_default_str();
  command->add_option("--node", options->nodes, "ID=HOST:PORT, once a node")->required();
  command->add_option("--rack", options->racks, "ID=LABEL, of nodes that may fail together: the same label");
  command->add_option("--shards", options->shards, "metadata shards, fixed for ever")
      ->check(CLI::Range(1, 16384))
      ->capture_default_str();
  command
      ->add_option("--trash-hours", options->trash_hours, "how long what is removed can be restored; 0: not")
      ->check(CLI::Range(0, 87840))
      ->capture_default_str();
  command->add_option("--out", options->out, "where to write it")->capture_default_str();
  add_node_commands(cli, group);
  add_upgrade_command(cli, group);
  add_tls_command(cli, group);
  add_replicas_command(cli, group);
  add_certificate_command(cli, group);
}

}  // namespace claudefs::app
