// `claudefs cluster replicas`: shows or sets the number of metadata replicas. docs/sizing.md
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "app/cli.h"
#include "app/manage/admin_access.h"
#include "meta/nodes.h"

namespace claudefs::app {
namespace {

struct ReplicasFlags {
  std::string file = kClusterFile;
  unsigned wanted = 0;  // 0: show the setting
  bool json = false;
};

runtime::Task<Result<void>> run_replicas(ClusterClient* cluster, ReplicasFlags options) {
  const meta::SetMetadataReplicas request{static_cast<u8>(options.wanted)};
  const u8 replicas = (co_await cluster->router->call(ShardId{0}, request)).replicas;
  co_await cluster->router->refresh();
  const cluster::ClusterMap& map = cluster->router->map();
  const std::size_t possible = std::min<std::size_t>(replicas, map.nodes.size() - map.draining.size());
  const auto done = std::ranges::count_if(
      map.shards, [possible](const cluster::ShardView& shard) { return shard.replicas.size() == possible; });
  if (options.json) {
    const nlohmann::json out{{"replicas", replicas}, {"shards", map.shards.size()}, {"shards_done", done}};
    fmt::print("{}\n", out.dump());
  } else {
    fmt::print("metadata replicas: {}\n{} of {} shards have {}{}\n", replicas, done, map.shards.size(),
               possible,
               std::cmp_equal(done, map.shards.size()) ? "" : "; the others follow in the background");
  }
  co_return Result<void>();
}

}  // namespace

void add_replicas_command(Cli& cli, CLI::App* group) {
  const auto options = std::make_shared<ReplicasFlags>();
  CLI::App* command =
      group->add_subcommand("replicas", "show or set how many nodes hold each metadata shard");
  command->final_callback([&cli, options] {
    cli.run = [options] {
      return run_as_admin(options->file, [&](runtime::Env&, ClusterClient& cluster) {
        return run_replicas(&cluster, *options);
      });
    };
  });
  command
      ->add_option("count", options->wanted,
                   "3 survive one failed node, 5 survive two (default: show the setting)")
      ->check(
          [](const std::string& text) {
            return text == "3" || text == "5" ? "" : fmt::format("give 3 or 5 replicas, not '{}'", text);
          },
          "{3,5}");
  command->add_flag("--json", options->json, "for scripts");
  add_option(command, "cluster", options->file, "the cluster's file")->capture_default_str();
}

}  // namespace claudefs::app
