// `claudefs server`: runs one node.
#include "app/server/server.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "app/cli.h"
#include "app/process/locks.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "app/server/node_owner.h"
#include "app/server/server_budgets.h"
#include "base/log.h"
#include "cluster/address.h"
#include "manage/audit/commands.h"
#include "manage/core/admin_access.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/local/mount_table.h"
#include "manage/reports/text.h"
#include "meta/nodes.h"
#include "runtime/block_device.h"
#include "runtime/pinned_directories.h"

namespace claudefs::app {
namespace {

struct ServerFlags {
  std::vector<std::string> data_disks{"/var/lib/claudefs"};
  std::string data;  // the first of them
  std::string fast;
  bool raw_data = false;  // detected, not an option
  std::vector<std::string> device_disable;
  std::string cluster;
  unsigned node = 0;
  std::string join;
  std::string token;
  std::string address;
  std::string rack;
  std::string listen;
  std::vector<std::string> extra_addresses;
  std::string index_directory;
  std::string store_credentials;
  MetricsOptions metrics;
  OperatorKey key;
  AlertOptions alerts;
  std::string size = "0";
  std::string fast_size = "0";
  bool pair_devices = false;
  bool accept_data_loss = false;
  std::string cache = "0";
  std::string repair_rate = "0";
  unsigned scrub_days = ServerOptions().scrub_days;
  unsigned reduce_minutes = ServerOptions().reduce_minutes;
  NetworkFlags network;
  std::string log_file;
  std::string log_level = "info";
  std::string pid_file;
};

constexpr const char* kAloneAddress = "127.0.0.1:7700";

// Without --cluster, a node is a cluster of its own.
Result<cluster::ClusterSpec> find_spec(ServerFlags& options) {
  // A file that this user may not read counts too; otherwise we would create a second cluster.
  if (std::error_code error;
      options.cluster.empty() && (std::filesystem::exists(kClusterFile, error) || error))
    options.cluster = kClusterFile;
  if (!options.cluster.empty()) return load_admin_file(options.cluster);
  const std::string directory = options.raw_data ? options.fast : options.data;
  options.node = 1;
  TRY_ASSIGN(std::optional<cluster::ClusterSpec> known, load_own_cluster(directory));
  if (known) return std::move(*known);
  const std::string own = directory + "/cluster.toml";
  const std::string address = options.listen.empty() ? kAloneAddress : options.listen;
  TRY(cluster::check_address(address));
  TRY_ASSIGN(const cluster::ClusterSpec spec,
             make_cluster("claudefs", {{NodeId{1}, address}}, kDefaultShards));
  TRY(write_file(own, cluster::format_spec(spec), 0600));
  log::info("server", "made a cluster of one node", {log::kv("cluster_file", own)});
  return spec;
}

// Tells whether the path is a raw device: a block device, or a regular file that stands for one.
Result<bool> is_raw(const std::string& path) {
  std::error_code error;
  const std::filesystem::file_status about = std::filesystem::status(path, error);
  if (path.starts_with("/dev/") && !std::filesystem::exists(about))
    return fail(Errc::not_found,
                fmt::format("there is no device {}: `lsblk` lists those that there are", path));
  return std::filesystem::is_block_file(about) || std::filesystem::is_regular_file(about);
}

// A node whose disk is not mounted would begin anew, and fill the disk below.
Result<void> check_is_mounted(const std::string& directory) {
  const std::optional<std::string> missing = missing_mount_of(directory);
  std::error_code error;
  if (!missing || std::filesystem::exists(directory + "/superblock", error)) return {};
  return fail(
      Errc::not_configured,
      fmt::format("{} lies on a file system that /etc/fstab lists and that is not mounted: `mount {}`, and "
                  "start the server again",
                  directory, *missing));
}

// Finds out what kind of disk this is.
Result<store::DevicePath> find_disk(const std::string& path) {
  TRY_ASSIGN(const bool raw, is_raw(path));
  if (!raw) TRY(check_is_mounted(path));
  return store::DevicePath(path, raw);
}

// A node with several data disks starts without one that has this error, unless that is its home.
Result<void> do_without(store::DeviceDirectories& directories, const std::string& path, const Error& why) {
  if (directories.more.empty() || path == directories.home().path) return fail(why);
  directories.unusable[path] = why.text;
  return {};
}

Result<store::DeviceDirectories> find_directories(ServerFlags& options) {
  if (!options.fast.empty()) options.fast = absolute_path(options.fast);
  TRY_ASSIGN(const bool raw_fast, is_raw(options.fast));
  if (raw_fast)
    return fail(Errc::invalid_argument,
                fmt::format("--fast {} is no directory: only --data may be a raw device; give a directory of "
                            "a file system on it",
                            options.fast));
  // Locks and checks must apply to the block device, which is the one that others mount.
  for (std::string& path : options.data_disks) {
    TRY_ASSIGN(path, runtime::resolve_character_device(path));
  }
  store::DeviceDirectories out;
  out.fast = options.fast;
  out.data = options.data = absolute_path(options.data_disks.front());
  for (std::size_t i = 1; i < options.data_disks.size(); ++i)
    out.more.emplace_back(absolute_path(options.data_disks[i]));
  for (const store::DevicePath& disk : out.data_disks()) {
    const Result<store::DevicePath> found = find_disk(disk.path);
    if (!found) TRY(do_without(out, disk.path, found.error()));
    const bool raw = found && found->raw;
    if (disk.path == out.data) options.raw_data = out.raw_data = raw;
    for (store::DevicePath& other : out.more)
      if (disk.path == other.path) other.raw = raw;
  }
  if (!options.fast.empty()) TRY(check_is_mounted(options.fast));
  TRY(store::check_choice(out));
  return out;
}

// Refuses a directory that is given twice, perhaps under two names.
Result<void> check_are_different(const store::DeviceDirectories& directories) {
  std::vector<std::string> paths;
  for (const store::DevicePath& disk : directories.data_disks()) paths.push_back(disk.path);
  const std::size_t data = paths.size();
  if (directories.has_fast()) paths.push_back(directories.fast);
  std::error_code error;
  for (std::size_t i = 0; i < paths.size(); ++i)
    for (std::size_t j = i + 1; j < paths.size(); ++j)
      if (paths[i] == paths[j] || std::filesystem::equivalent(paths[i], paths[j], error))
        return fail(Errc::invalid_argument,
                    fmt::format("--data {} and --{} {} are the same directory: give each device once",
                                paths[i], j < data ? "data" : "fast", paths[j]));
  return {};
}

Result<void> lock_and_pin(const std::string& directory, const std::string& kind) {
  TRY(lock_directory_for_life(directory, kind + " directory " + directory));
  return runtime::pin_directory(directory);
}

// Locks the directories, so that no other server uses them while this process lives.
Result<void> lock_directories(store::DeviceDirectories& directories) {
  TRY(check_are_different(directories));
  for (const store::DevicePath& disk : directories.data_disks()) {
    if (directories.unusable.contains(disk.path)) continue;
    const Result<void> locked = disk.raw ? lock_device_for_life(disk.path) : lock_and_pin(disk.path, "data");
    if (!locked) TRY(do_without(directories, disk.path, locked.error()));
  }
  if (!directories.has_fast()) return {};
  return lock_and_pin(directories.fast, "fast");
}

runtime::Task<Result<void>> pair(runtime::Reactor& reactor, const ServerOptions& server) {
  const store::Owner owner{server.spec.id, server.node};
  co_await store::pair_devices(reactor.env(), server.directories, owner);
  std::vector<std::string> all;
  for (const store::DevicePath& disk : server.directories.data_disks()) all.push_back(disk.path);
  if (server.directories.has_fast()) all.push_back(server.directories.fast);
  fmt::print("{} belong together now. Start the server without --pair-devices.\n", fmt::join(all, " and "));
  co_return Result<void>();
}

// Smaller values make no sense (the logs alone need more, or a cache of this size is useless), so the user
// probably forgot the unit.
constexpr u64 kDataLeast = 128_MiB;
constexpr u64 kFastLeast = 128_MiB;
constexpr u64 kCacheLeast = 64_KiB;
constexpr u64 kRepairRateMin = 1_MiB;

runtime::Task<Result<void>> read_number(runtime::Reactor& reactor, const ServerOptions& server,
                                        unsigned& node) {
  const store::Owner owner{.cluster = server.spec.id, .node = {}};
  const auto found = co_await store::look_for_superblock(reactor.env(), server.directories.identity(), owner);
  if (found.superblock) node = found.superblock->node.value;
  co_return Result<void>();
}

// Fetches the cluster file with the token, once. A later start with the same options finds it.
Result<void> join_cluster(ServerFlags& options) {
  if (options.address.empty()) options.address = host_name() + ":7700";
  TRY(cluster::check_node_address(options.address));
  if (options.cluster.empty()) options.cluster = kClusterFile;
  std::error_code error;
  if (std::filesystem::exists(options.cluster, error)) return {};
  // Before the token is used.
  TRY(make_writable_directory(std::filesystem::absolute(options.cluster).parent_path()));
  TRY_ASSIGN(const MountSource node, parse_mount_source(with_default_port(options.join)));
  TRY_ASSIGN(
      const Arrived arrived,
      arrive({.at = node.address, .token = options.token, .address = options.address, .rack = options.rack}));
  TRY(write_file(options.cluster, cluster::format_spec(arrived.spec), 0600));
  options.node = arrived.node.value;
  log::info("server", "joined a cluster",
            {log::kv("cluster", arrived.spec.name), log::kv("node", arrived.node),
             log::kv("cluster_file", options.cluster)});
  return {};
}

// Runs `work` on a reactor that can open the node's devices.
Result<void> run_with_devices(const ServerFlags& options, const ServerOptions& server,
                              const std::function<runtime::Task<Result<void>>(runtime::Reactor&)>& work,
                              const NetworkFlags& network = {.reactors = 1, .defaults = {.mode = "tcp"}}) {
  runtime::DeviceFeatures disabled;
  for (std::size_t i = 0; i < disabled.size(); ++i)
    disabled[i] = std::ranges::count(options.device_disable, runtime::kDeviceFeatureNames[i]) != 0;
  const bool has_raw = std::ranges::any_of(server.directories.data_disks(), &store::DevicePath::raw);
  return run_with_network(network, "",
                          [&](runtime::Reactor& reactor) {
                            dynamic_cast<runtime::BlockDevices&>(reactor.env().disk()).disable(disabled);
                            return work(reactor);
                          },
                          {.device_queues = has_raw});
}

// Without --node: the data directory knows it, and the cluster knows the node by its address.
Result<void> find_number(ServerFlags& options, const ServerOptions& server) {
  TRY(run_with_devices(options, server, [&](runtime::Reactor& reactor) {
    return read_number(reactor, server, options.node);
  }));
  if (options.node != 0 || options.join.empty()) return {};
  TRY_ASSIGN(const meta::AddNodeReply added,
             call_cluster(server.spec, meta::AddNode{options.address, options.rack}));
  options.node = added.id.value;
  return {};
}

Result<void> run_offline_repair(const ServerFlags& options, const ServerOptions& server) {
  TRY(become_node_owner(server.directories));
  return run_with_devices(options, server, [&](runtime::Reactor& reactor) {
    return options.accept_data_loss ? accept_data_loss(reactor, server) : pair(reactor, server);
  });
}

Result<void> run_locked(ServerFlags& options, ServerOptions& server) {
  TRY(parse_transport(options.network));
  if (!options.join.empty()) TRY(join_cluster(options));
  TRY_ASSIGN(server.spec, find_spec(options));
  server.cluster_file = options.cluster;
  if (options.node == 0) TRY(find_number(options, server));
  server.node = NodeId{static_cast<u16>(options.node)};
  if (server.node == NodeId{})
    return fail(
        Errc::not_configured,
        "--node is missing: which node this is, of the cluster file's [[node]] tables or as `claudefs "
        "cluster add-node` said");
  if (options.pair_devices || options.accept_data_loss) {
    const char* flag = options.accept_data_loss ? "accept-data-loss" : "pair-devices";
    const audit::Act act{
        cluster_file_of(server), "server", {{flag, "true"}, {"node", std::to_string(options.node)}}};
    return audit::run_and_record(act, [&] { return run_offline_repair(options, server); });
  }
  if (!options.pid_file.empty()) TRY(write_file(options.pid_file, std::to_string(::getpid())));
  return run_with_devices(
      options, server, [&](runtime::Reactor& reactor) { return serve(reactor, server); }, options.network);
}

void add_server_options(Cli& cli, const std::shared_ptr<ServerFlags>& options);

Result<void> read_values(const ServerFlags& options, ServerOptions& server) {
  TRY_ASSIGN(server.size_bytes, parse_capacity("--size", options.size, kDataLeast));
  TRY_ASSIGN(server.fast_bytes, parse_capacity("--fast-size", options.fast_size, kFastLeast));
  TRY_ASSIGN(server.cache_bytes, parse_memory("--cache", options.cache, kCacheLeast));
  TRY_ASSIGN(server.repair_rate, parse_byte_rate("--repair-rate", options.repair_rate, kRepairRateMin));
  if (!options.listen.empty()) TRY(cluster::check_address(options.listen));
  server.listen = options.listen;
  for (const std::string& extra : options.extra_addresses) TRY(cluster::check_node_address(extra));
  server.extra_addresses = options.extra_addresses;
  server.metrics = options.metrics;
  if (!options.index_directory.empty()) server.index_directory = absolute_path(options.index_directory);
  server.store_credentials = options.store_credentials;
  server.key = options.key;
  TRY_ASSIGN(server.alerts, load_alert_options(options.alerts));
  server.scrub_days = options.scrub_days;
  server.reduce_minutes = options.reduce_minutes;
  server.log_level = options.log_level;
  return {};
}

// What a server that runs takes over: app/server/reload.h.
Result<ServerOptions> read_again(const Cli& first) {
  CLI::App root("", "claudefs");
  Cli again{root};
  const auto options = std::make_shared<ServerFlags>();
  add_server_options(again, options);
  ServerOptions out;
  TRY_ASSIGN(out.texts, read_options_again(again, "server", first));
  TRY(read_values(*options, out));
  return out;
}

Result<void> run_logged(ServerFlags options, const Cli& cli, std::function<void()> on_ready) {
  TRY(prepare_process(options.log_file, options.log_level));
  ServerOptions server;
  server.on_ready = std::move(on_ready);
  TRY_ASSIGN(server.directories, find_directories(options));
  TRY(read_values(options, server));
  server.texts = texts_of(*cli.root.get_subcommand("server"));
  server.read_again = [&cli] { return read_again(cli); };
  Result<void> outcome = lock_directories(server.directories);
  if (outcome) outcome = run_locked(options, server);
  if (outcome) return outcome;
  log::error("server", outcome.error().text);
  for (const store::DevicePath& disk : server.directories.data_disks())
    if (!disk.raw) leave_unused_directory(disk.path);
  if (!options.fast.empty()) leave_unused_directory(options.fast);
  return outcome;
}

bool is_standard_error(int fd) {
  struct stat given{}, standard{};
  return ::fstat(fd, &given) == 0 && ::fstat(2, &standard) == 0 && given.st_dev == standard.st_dev &&
         given.st_ino == standard.st_ino;
}

// A log file replaces standard error, but whoever starts the server must see why it does not start.
Result<void> run(ServerFlags options, const Cli& cli) {
  int caller = ::fcntl(2, F_DUPFD_CLOEXEC, 3);
  Result<void> outcome =
      run_logged(std::move(options), cli, [&caller] { ::close(std::exchange(caller, -1)); });
  if (!outcome && caller >= 0 && !is_standard_error(caller))
    ::dprintf(caller, "claudefs: %s\n", outcome.error().text.c_str());
  return outcome;
}

void add_server_options(Cli& cli, const std::shared_ptr<ServerFlags>& options) {
  CLI::App* command =
      add_command(cli, "server", "run one node of a cluster", [options, &cli] { return run(*options, cli); });
  add_option(
      command, "data", options->data_disks,
      "this node's directory: data, journal, metadata; or, with --fast, a raw block device (or a file in its "
      "place) for the data; give it again for each further data disk")
      ->allow_extra_args(false)
      ->default_str(options->data_disks.front());
  add_option(
      command, "fast", options->fast,
      "a second directory for journal, Raft log and metadata, which are small and flushed all the time: "
      "on an SSD when --data is on hard disks (default: in --data)");
  add_option(command, "device-disable", options->device_disable,
             "features that raw devices must not use, separated by commas")
      ->delimiter(',')
      ->check(CLI::IsMember({"nvme_passthrough", "fdp", "atomic_writes", "discard"}));
  add_option(command, "cluster", options->cluster,
             std::string("the cluster's file; without one (and without ") + kClusterFile +
                 ") a cluster of one node is made");
  add_option(command, "node", options->node,
             "this node's number, from the cluster file or from `cluster add-node` (default: what --data "
             "says, if this node ran before)")
      ->check(CLI::Range(1, 65535));
  add_option(command, "join", options->join,
             "HOST:PORT of any node of a cluster that this one is to join, with --token; later starts may "
             "have the same options");
  add_option(command, "token", options->token, "what `claudefs node token` has shown");
  add_option(command, "address", options->address,
             "with --join: HOST:PORT at which others reach this node (default: this host's name, port 7700)");
  add_option(command, "rack", options->rack, "with --join: this node's failure domain");
  add_option(
      command, "listen", options->listen,
      "HOST:PORT to listen on where that is not the node's address in the cluster file, as 0.0.0.0:7700 "
      "for all networks; of a cluster of one node the address itself (default: 127.0.0.1:7700)");
  add_option(
      command, "extra-address", options->extra_addresses,
      "HOST:PORT on a further network interface, which takes a share of the file data; give it again for "
      "each")
      ->allow_extra_args(false);
  add_option(command, "metrics", options->metrics.address,
             "HOST:PORT of the Prometheus page, or off (default: port + 1000)");
  add_metrics_access(command, options->metrics);
  add_option(command, "index-dir", options->index_directory,
             "directory for the Parquet files of volumes with index=on (default: beside the metadata)");
  add_option(command, "operator-key-file", options->key.file,
             "a file outside the data disks with the key that unlocks this node (default: the cluster file's "
             "secret)");
  add_option(command, "key-command", options->key.command,
             "a shell command that prints that key, as from a KMS");
  add_option(command, "alert-webhook", options->alerts.webhook, "post alerts to this URL");
  add_option(command, "alert-secret-file", options->alerts.secret_file,
             "the key that signs the webhook's requests, in base64");
  add_option(command, "alert-command", options->alerts.command,
             "a shell command that gets alerts as a mail message on its standard input");
  add_option(command, "store-credentials", options->store_credentials,
             "an AWS credentials file whose default profile gives this node its own, renewed credentials for "
             "the object store (default: those of `tier set`)");
  add_option(command, "size", options->size, "how much each --data may hold, as 500GiB (default: its disk)");
  add_option(command, "fast-size", options->fast_size,
             "how much --fast may hold, 208MiB at least (default: its disk)");
  command->add_flag(
      "--pair-devices", options->pair_devices,
      "do not serve: take empty directories in place of devices that are lost, or --fast with what was moved "
      "there from --data");
  command
      ->add_flag("--accept-data-loss", options->accept_data_loss,
                 "do not serve: give up what a damaged log has lost and no other node has, so that this node "
                 "can start")
      ->excludes("--pair-devices");
  add_option(command, "cache", options->cache,
             "memory for metadata (default: by memory and disk size, 64MiB to 16GiB)");
  add_option(command, "repair-rate", options->repair_rate,
             "bytes per second for repair and other background work while clients are active (default: this "
             "node's capacity per day, at least 48MiB)");
  add_network_options(command, options->network);
  add_option(
      command, "rdma-address", options->network.transport["rdma-address"],
      "IP addresses of the RDMA interfaces, separated by commas, if they differ from the node's addresses");
  add_option(command, "scrub-days", options->scrub_days,
             "read and check all that this node holds every so many days")
      ->check(CLI::Range(1, 365))
      ->capture_default_str();
  add_option(command, "reduce-minutes", options->reduce_minutes,
             "reduce what has not changed for so many minutes: similarity deltas, zstd")
      ->check(CLI::Range(1, 525'600))
      ->capture_default_str();
  add_option(command, "log-file", options->log_file, "append the log to this file instead of standard error");
  add_option(command, "log-level", options->log_level, "debug, info, warn or error")
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}))
      ->capture_default_str();
  add_option(command, "pid-file", options->pid_file, "write the process id here");
}

}  // namespace

void add_server(Cli& cli) { add_server_options(cli, std::make_shared<ServerFlags>()); }

}  // namespace claudefs::app
