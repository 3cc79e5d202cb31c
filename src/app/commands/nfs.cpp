// `claudefs nfs` serves NFS. docs/nfs.md
#include <filesystem>

#include "app/cli.h"
#include "app/gateways/nfs_gateway.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "app/server/server_budgets.h"
#include "manage/core/cluster_access.h"
#include "manage/reports/text.h"
#include "runtime/kerberos.h"

namespace claudefs::app {
namespace {

constexpr u64 kNfsMemoryLeast = 64_KiB;

struct NfsFlags {
  std::string cluster = kClusterFile;
  std::string listen = "0.0.0.0:2049";
  std::string address;
  std::string ports = "0.0.0.0:111";
  std::string pnfs = "on";
  std::string keytab;
  std::string state;
  MetricsOptions metrics{.address = "127.0.0.1:9822"};
  std::string cache = "64MiB";
  std::string dirty = "64MiB";
  NetworkFlags network;
  std::string log_file;
  std::string log_level = "info";
  std::string pid_file;
};

Result<void> serve(const NfsFlags& flags) {
  TRY(prepare_process(flags.log_file, flags.log_level));
  NfsOptions options;
  TRY_ASSIGN(options.spec, load_cluster_file(flags.cluster));
  if (options.spec.enrolled)
    return fail(
        Errc::not_configured,
        "an enrolled client cannot serve NFS: run this where the cluster's own file is, as on a node");
  TRY(cluster::check_address(flags.listen));
  if (!flags.address.empty()) TRY(cluster::check_address(flags.address));
  if (flags.ports != "off") TRY(cluster::check_address(flags.ports));
  options.listen = flags.listen;
  options.address = flags.address;
  options.ports = flags.ports;
  options.pnfs = flags.pnfs == "on";
  options.keytab = flags.keytab;
  if (!flags.state.empty()) options.state = std::filesystem::absolute(flags.state);
  if (!flags.keytab.empty()) TRY(runtime::system_kerberos(flags.keytab)->check());
  options.metrics = flags.metrics;
  TRY_ASSIGN(options.cache_bytes, parse_memory("--cache", flags.cache, kNfsMemoryLeast));
  TRY_ASSIGN(options.dirty_bytes, parse_memory("--dirty", flags.dirty, kNfsMemoryLeast));
  if (!flags.pid_file.empty()) TRY(write_file(flags.pid_file, std::to_string(::getpid())));
  return run_with_network(flags.network, "an NFS gateway",
                          [&](runtime::Reactor& reactor) { return serve_nfs(reactor, options); },
                          {.polls_briefly = true});
}

}  // namespace

void add_nfs(Cli& cli) {
  const auto flags = std::make_shared<NfsFlags>();
  CLI::App* command = add_command(cli, "nfs", "serve NFS to machines that have no client of ClaudeFS",
                                  [flags] { return serve(*flags); });
  add_option(command, "cluster", flags->cluster, "the cluster's file")->capture_default_str();
  add_option(command, "listen", flags->listen, "HOST:PORT for NFS and MOUNT")->capture_default_str();
  add_option(
      command, "address", flags->address,
      "HOST:PORT at which clients of all gateways reach this one; else the one in the cluster's network");
  add_option(command, "ports", flags->ports,
             "HOST:PORT of the port mapper, which clients of NFS 3 ask first, or off; where rpcbind runs, it "
             "is used")
      ->capture_default_str();
  add_option(command, "pnfs", flags->pnfs, "off: this gateway grants no layouts and is no data server")
      ->check(CLI::IsMember({"on", "off"}))
      ->capture_default_str();
  add_option(command, "keytab", flags->keytab,
             "the keys for clients with Kerberos; else the system's keytab");
  add_option(
      command, "state", flags->state,
      "a file for the clients with locks by NFS 3, which get them back after a restart; else they do not");
  add_option(command, "metrics", flags->metrics.address,
             "HOST:PORT of the Prometheus page, or off; another port when taken")
      ->capture_default_str();
  add_metrics_access(command, flags->metrics);
  add_option(command, "cache", flags->cache, "memory for content that was read or just written")
      ->capture_default_str();
  add_network_options(command, flags->network);
  add_option(command, "dirty", flags->dirty, "memory for writes not yet committed")->capture_default_str();
  add_option(command, "log-file", flags->log_file, "append the log to this file instead of standard error");
  add_option(command, "log-level", flags->log_level, "debug, info, warn or error")
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}))
      ->capture_default_str();
  add_option(command, "pid-file", flags->pid_file, "write the process id here");
}

}  // namespace claudefs::app
