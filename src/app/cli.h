// The command line. Every subcommand registers itself here and runs after parsing. Only main.cpp calls these
// functions.
//
// Every option has the same name in three places: --listen, CLAUDEFS_LISTEN, and `listen = ...` in the TOML
// file.
#pragma once

#include <functional>
#include <string>

#include <CLI/CLI.hpp>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::app {

// The process ends with 0 if this succeeds, and otherwise with 1 after one line on standard error.
using Run = std::function<Result<void>()>;

// Exit status if a command did its work but a problem remains, such as damage that could not be repaired.
inline constexpr int kLeftWrong = 3;

struct Cli {
  CLI::App& root;
  Run run;                        // set by the chosen subcommand
  int exit_code = 0;              // exit status if `run` succeeded
  bool for_mount8 = false;        // mount(8) started this process as its helper for this file system
  const CLI::App* all = nullptr;  // has all commands, if `root` has only one: app/process/options_again.h
};

// Each function adds one subcommand (commands/NAME.cpp).
void add_server(Cli& cli);
void add_cluster(Cli& cli);
void add_node_commands(Cli& cli, CLI::App* group);  // subcommands of `claudefs cluster`
void add_upgrade_command(Cli& cli, CLI::App* group);
void add_replicas_command(Cli& cli, CLI::App* group);
void add_tls_command(Cli& cli, CLI::App* group);
void add_certificate_command(Cli& cli, CLI::App* group);
void add_node(Cli& cli);
void add_node_token(Cli& cli, CLI::App* group);  // a subcommand of `claudefs node`
Result<void> show_node_token(const std::string& cluster_file, unsigned minutes, bool json);
void add_client(Cli& cli);
void add_enroll(Cli& cli);
void add_setup(Cli& cli);
void add_mount(Cli& cli);
void add_umount(Cli& cli);
void add_status(Cli& cli);
void add_playground(Cli& cli);
void add_bench(Cli& cli);
void add_fsck(Cli& cli);
void add_repair(Cli& cli);
void add_scrub(Cli& cli);
void add_trash(Cli& cli);
void add_tier(Cli& cli);
void add_tier_settings(Cli& cli, CLI::App* group);  // subcommands of `claudefs tier`
void add_flash(Cli& cli);                           // where, pin, unpin, warm
void add_tier_advise(Cli& cli, CLI::App* group);
void add_tier_prices(Cli& cli, CLI::App* group);
void add_tier_copies(Cli& cli, CLI::App* group);
void add_tier_open(Cli& cli, CLI::App* group);
void add_quota(Cli& cli);
void add_volume(Cli& cli);
void add_snapshot(Cli& cli);  // and clone
void add_changes(Cli& cli);
void add_nfs(Cli& cli);
void add_export(Cli& cli);
void add_address(Cli& cli);
void add_completion(Cli& cli);

struct MetricsOptions;
void add_metrics_access(CLI::App* command, MetricsOptions& options);  // options that two subcommands have

// Adds a subcommand with the option --config FILE (TOML). `run` runs if the user chooses it.
CLI::App* add_command(Cli& cli, const std::string& name, const std::string& description, Run run);
// Call this once all commands are there. CLI11 reads the environment for every command, also for those that
// are not run. Where these share a variable with the chosen one, the environment would override its flag.
void read_environment_only_when_chosen(CLI::App& parent);
struct NetworkFlags;
void add_network_options(CLI::App* command, NetworkFlags& flags);

// Adds an option with its environment variable: "data" gives --data and CLAUDEFS_DATA.
template <class T>
CLI::Option* add_option(CLI::App* app, const std::string& name, T& value, const std::string& description) {
  std::string env = "CLAUDEFS_" + name;
  for (char& c : env) c = c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return app->add_option("--" + name, value, description)->envname(env);
}

}  // namespace claudefs::app
