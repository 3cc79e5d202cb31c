// The command line. Every subcommand registers itself here and runs after parsing. Only main.cpp calls these
// functions.
//
// Every option has the same name in three places: --listen, CLAUDEFS_LISTEN, and `listen = ...` in the TOML
// file.
#pragma once

#include <functional>
#include <map>
#include <string>

#include <CLI/CLI.hpp>

#include "app/manage.h"
#include "base/ids.h"
#include "base/result.h"

namespace claudefs::app {

// The process ends with 0 if this succeeds, and otherwise with 1 after one line on standard error.
using Run = std::function<Result<void>()>;

struct Cli {
  CLI::App& root;
  Run run;                        // set by the chosen subcommand
  int exit_code = 0;              // exit status if `run` succeeded
  bool for_mount8 = false;        // mount(8) started this process as its helper for this file system
  const CLI::App* all = nullptr;  // has all commands, if `root` has only one: app/process/options_again.h
  std::map<const CLI::Option*, bool> may_be_empty{};  // for the options of operations
};

// Each function adds the subcommand of one process (commands/NAME.cpp).
void add_playground(Cli& cli);
void add_setup(Cli& cli);
void add_enroll(Cli& cli);
void add_server(Cli& cli);
void add_mount(Cli& cli);
void add_umount(Cli& cli);
void add_web(Cli& cli);
void add_nfs(Cli& cli);
void add_s3(Cli& cli);
void add_smb(Cli& cli);
void add_address(Cli& cli);
void add_conduit(Cli& cli);
void add_sync(Cli& cli);
void add_trace(Cli& cli);
void add_bench(Cli& cli);
void add_repair(Cli& cli);
void add_tier_open(Cli& cli);
void add_completion(Cli& cli);
// Adds all administrative commands. Call it after accept_units(), because they parse units themselves.
void add_operations(Cli& cli);
struct MetricsOptions;
void add_metrics_access(CLI::App* command, MetricsOptions& options);  // options that two subcommands have

// Adds a subcommand with the option --config FILE (TOML). `run` runs if the user chooses it.
CLI::App* add_command(Cli& cli, const std::string& name, const std::string& description, Run run);
// Call this once all commands are there. CLI11 reads the environment for every command, also for those that
// are not run. Where these share a variable with the chosen one, the environment would override its flag.
void read_environment_only_when_chosen(CLI::App& parent);
struct NetworkFlags;
void add_network_options(CLI::App* command, NetworkFlags& flags);

// Runs `run`, and records it with the options of `command` in the audit log of that cluster.
Result<void> run_recorded(const CLI::App& command, const std::string& cluster_file, const Run& run);

std::string variable_of(const std::string& option);  // "log-file" gives CLAUDEFS_LOG_FILE
// Adds an option with its environment variable.
template <class T>
CLI::Option* add_option(CLI::App* app, const std::string& name, T& value, const std::string& description) {
  return app->add_option("--" + name, value, description)->envname(variable_of(name));
}

}  // namespace claudefs::app
