// `claudefs playground`: a cluster on this machine for trying things.
#include "app/playground/playground.h"

#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/playground/playground_web.h"
#include "base/log.h"
#include "manage/ops/nouns.h"
#include "manage/reports/show_status.h"
#include "manage/reports/text.h"

namespace claudefs::app {
namespace {

struct PlaygroundFlags {
  unsigned nodes = 3;
  unsigned sites = 1;
  std::string directory = default_playground_directory();
  std::string mount = default_playground_mount();
  std::string size = "0";
  std::string fast_size = "0";
  unsigned trash_hours = 24;
  unsigned shards = kDefaultShards;
  unsigned reduce_minutes = PlaygroundOptions().reduce_minutes;
  int first_port = 0;
  bool web = false;
  unsigned node = 0;
  StatusOptions status;
  int* exit_code = nullptr;
  const CLI::App* up = nullptr;
};
using PlaygroundShared = std::shared_ptr<PlaygroundFlags>;

// The default size: all nodes together may use half of the free space.
Result<u64> node_size(const PlaygroundFlags& options, const std::string& directory) {
  TRY_ASSIGN(u64 size, parse_size(options.size));
  if (size != 0) return size;
  std::error_code error;
  std::filesystem::path at = directory;
  while (!std::filesystem::exists(at, error) && at.has_parent_path() && at != at.parent_path())
    at = at.parent_path();
  const std::filesystem::space_info space = std::filesystem::space(at, error);
  if (error) return fail(Errc::io_error, fmt::format("free space of {}: {}", directory, error.message()));
  return space.available / 2 / options.nodes / options.sites;
}

// Warns about options that an existing playground cannot take over.
void say_what_stays(const PlaygroundFlags& options, const PlaygroundOptions& wanted,
                    const PlaygroundOptions& there) {
  const std::pair<const char*, bool> differ[] = {
      {"--nodes", wanted.nodes != there.nodes},
      {"--size", wanted.size_bytes != there.size_bytes},
      {"--fast-size", wanted.fast_bytes != there.fast_bytes},
      {"--shards", wanted.shards != there.shards},
      {"--trash-hours", wanted.trash_hours != there.trash_hours},
      {"--reduce-minutes", wanted.reduce_minutes != there.reduce_minutes},
  };
  for (const auto& [name, differs] : differ)
    if (differs && options.up->count(name) != 0)
      fmt::print("{} changes nothing: it counts only when a playground is made, and this one is there.\n",
                 name);
}

// The second site is a playground of its own, inside the first one's directory.
std::string second_site_of(const Playground& first) { return first.options().directory + "/site-2"; }

Result<void> start_second_site(const Playground& first, bool pair) {
  PlaygroundOptions wanted = first.options();
  wanted.directory = second_site_of(first);
  if (!wanted.mount.empty()) wanted.mount += "-2";
  TRY_ASSIGN(Playground second, Playground::open_or_create(wanted));
  TRY(second.up());
  const std::string file = first.options().directory + "/cluster.toml";
  if (pair) TRY(pair_playgrounds(file, wanted.directory + "/cluster.toml"));
  fmt::print("The second site is the playground --dir {}\n", wanted.directory);
  if (!second.options().mount.empty()) fmt::print("  files       {}\n", second.options().mount);
  fmt::print("  replication claudefs site status --cluster {}\n", file);
  return {};
}

Result<void> up(const PlaygroundFlags& options) {
  log::set_level(log::Level::error);  // nodes end their connections when they join the cluster
  PlaygroundOptions wanted;
  wanted.nodes = options.nodes;
  wanted.directory = absolute_path(options.directory);
  wanted.mount = options.mount == "none" ? "" : absolute_path(options.mount);
  wanted.shards = static_cast<u16>(options.shards);
  wanted.trash_hours = options.trash_hours;
  wanted.reduce_minutes = options.reduce_minutes;
  if (options.first_port != 0) wanted.first_port = options.first_port;
  TRY_ASSIGN(wanted.size_bytes, node_size(options, wanted.directory));
  if (wanted.size_bytes < 256_MiB)
    return fail(
        Errc::no_space,
        fmt::format("{} a node is too little: give --size 256MiB or more, on a disk with room for {} nodes",
                    format_size(wanted.size_bytes), options.nodes));
  TRY_ASSIGN(wanted.fast_bytes, parse_size(options.fast_size));
  TRY_ASSIGN(Playground playground, Playground::open_or_create(wanted));
  say_what_stays(options, wanted, playground.options());
  if (options.up->count("--mount") != 0) TRY(playground.mount_at(wanted.mount));
  TRY_ASSIGN(const bool changed, playground.up());
  const bool starts_web = options.web && !playground_web_process(wanted.directory);
  if (!changed && !starts_web) fmt::print("Already up, nothing changed.\n");
  fmt::print("{}", playground.summary());
  if (options.sites == 2 || Playground::open(second_site_of(playground)))
    TRY(start_second_site(playground, options.sites == 2));
  if (!options.web) return {};
  TRY_ASSIGN(const std::string sign_in, start_playground_web(playground));
  fmt::print("{}", sign_in);
  return {};
}

Result<Playground> open(const PlaygroundFlags& options) {
  return Playground::open(absolute_path(options.directory));
}

CLI::App* add_verb(Cli& cli, CLI::App* group, const PlaygroundShared& options, const char* name,
                   const char* help, Result<void> (*run)(const PlaygroundFlags&)) {
  CLI::App* verb = group->add_subcommand(name, help);
  verb->final_callback([&cli, options, run] { cli.run = [options, run] { return run(*options); }; });
  verb->add_option("--dir", options->directory, "the playground's directory")->capture_default_str();
  return verb;
}

Result<void> kill_one(const PlaygroundFlags& options) {
  TRY_ASSIGN(Playground playground, open(options));
  TRY(playground.kill_node(options.node));
  fmt::print("Node {} killed (kill -9).\n", options.node);
  return {};
}
Result<void> start_one(const PlaygroundFlags& options) {
  TRY_ASSIGN(Playground playground, open(options));
  TRY(playground.start_node(options.node));
  TRY(playground.wait_for_node(options.node));
  fmt::print("Node {} started.\n", options.node);
  return {};
}
Result<void> status(const PlaygroundFlags& options) {
  TRY_ASSIGN(const Playground playground, open(options));
  return show_status(playground.spec(), options.status, *options.exit_code);
}
Result<void> down(const PlaygroundFlags& options) {
  TRY_ASSIGN(Playground playground, open(options));
  if (Result<Playground> second = Playground::open(second_site_of(playground))) TRY(second->down());
  TRY(playground.down());
  fmt::print("Down. `claudefs playground up` starts it again, with all files.\n");
  return {};
}
Result<void> destroy(const PlaygroundFlags& options) {
  TRY_ASSIGN(Playground playground, open(options));
  if (Result<Playground> second = Playground::open(second_site_of(playground))) TRY(second->destroy());
  TRY(playground.destroy());
  fmt::print("Removed.\n");
  return {};
}
}  // namespace

void add_playground(Cli& cli) {
  const PlaygroundShared options = std::make_shared<PlaygroundFlags>();
  options->exit_code = &cli.exit_code;
  CLI::App* group = cli.root.add_subcommand("playground", "a cluster on this machine for trying things");
  group->require_subcommand(1);
  CLI::App* verb =
      add_verb(cli, group, options, "up", "make and start it, and mount it; fine if it runs", up);
  verb->add_option("--nodes", options->nodes, "server processes")
      ->check(CLI::Range(1, 32))
      ->capture_default_str();
  verb->add_option("--sites", options->sites,
                   "2 adds a second cluster, paired with the first and mounted at MOUNT-2")
      ->check(CLI::Range(1, 2));
  verb->add_option("--mount", options->mount, "where to mount it, or none")->capture_default_str();
  verb->add_option("--size", options->size,
                   "how much data each node may hold, as 10GiB (default: of half the free disk)");
  verb->add_option("--fast-size", options->fast_size,
                   "give each node a second directory of this size, as its fast device (when it is made)");
  verb->add_option("--trash-hours", options->trash_hours,
                   "how long what is removed can be restored; 0: not (when it is made)")
      ->check(CLI::Range(0, 87840))
      ->capture_default_str();
  verb->add_option("--reduce-minutes", options->reduce_minutes,
                   "reduce what has not changed for so many minutes (when it is made)")
      ->check(CLI::Range(1, 525'600))
      ->capture_default_str();
  verb->add_option("--shards", options->shards, "metadata shards (when it is made)")
      ->check(CLI::Range(1, 16384))
      ->envname("CLAUDEFS_PLAYGROUND_SHARDS")
      ->capture_default_str();
  verb->add_option("--first-port", options->first_port,
                   "look for free ports from this one on (when it is made)")
      ->check(CLI::Range(1024, 31'000))
      ->envname("CLAUDEFS_FIRST_PORT");
  verb->add_flag("--web", options->web, "also start the web UI, and print how to sign in");
  options->up = verb;
  verb = add_verb(cli, group, options, "status", "show its health", status);
  verb->add_flag("--json", options->status.json, "for scripts");
  verb->add_flag("--watch", options->status.watch, "again every two seconds");
  verb = add_verb(cli, group, options, "kill", "kill -9 a node", kill_one);
  verb->add_option("node", options->node, "its number")->required();
  verb = add_verb(cli, group, options, "start", "start a node again", start_one);
  verb->add_option("node", options->node, "its number")->required();
  add_verb(cli, group, options, "down", "unmount and stop all processes; files stay", down);
  add_verb(cli, group, options, "destroy", "stop it and remove all its files", destroy);
}

}  // namespace claudefs::app
