// `claudefs setup`: makes this machine the first node of a new cluster, or a further one of a cluster that
// runs.
#include <pwd.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <filesystem>

#include <fmt/format.h>

#include "app/cli.h"
#include "app/process/process.h"
#include "app/server/restore.h"
#include "base/log.h"
#include "cluster/address.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "manage/reports/text.h"

namespace claudefs::app {
using namespace std::chrono_literals;
namespace {

namespace fs = std::filesystem;
constexpr double kAnswersWithin = 60;
constexpr u64 kTokenMinutes = 60;

struct SetupFlags {
  std::string name = "claudefs";
  std::string address;
  std::string join;
  std::string token;
  std::string rack;
  std::string data = "/var/lib/claudefs/data";
  std::string size = "0";
  std::string directory = "/etc/claudefs";
  unsigned machines = 3;
  RestoreFlags restore;
  std::string cluster_file() const { return directory + "/cluster.toml"; }
  std::string server_file() const { return directory + "/server.toml"; }
};

// The unit reads its options from the default directory.
bool uses_systemd(const SetupFlags& options) {
  std::error_code error;
  return options.directory == SetupFlags().directory && fs::exists("/run/systemd/system", error);
}

// The unit runs the server as a user of its own.
Result<void> give_to_server(const std::string& path) {
  const passwd* user = ::getpwnam("claudefs");
  if (user == nullptr) return {};
  std::error_code error;
  std::vector<fs::path> all;
  // Only a node's own directory is given away with its content.
  if (fs::exists(path + "/superblock", error)) all.assign(fs::recursive_directory_iterator(path, error), {});
  all.push_back(fs::weakly_canonical(path, error));
  for (const fs::path& each : all)
    if (::lchown(each.c_str(), user->pw_uid, user->pw_gid) != 0)
      return fail_errno(errno, "give " + each.string() + " to the user claudefs");
  return {};
}

// The unit gives the server temporary directories of its own, which systemd deletes at each stop. It hides
// or protects the other ones.
Result<void> check_service_keeps(const std::string& data) {
  std::error_code error;
  const std::string resolved = fs::weakly_canonical(data, error).string() + "/";
  for (const char* top :
       {"/tmp/", "/var/tmp/", "/run/", "/dev/shm/", "/home/", "/root/", "/usr/", "/boot/", "/etc/"})
    if (resolved.starts_with(top) || (data + "/").starts_with(top))
      return fail(Errc::invalid_argument,
                  fmt::format("--data {}: the service cannot keep data below {}; choose another directory, "
                              "such as /var/lib/claudefs/data",
                              data, top));
  return {};
}

Result<void> check_place(const SetupFlags& options) {
  if (uses_systemd(options)) TRY(check_service_keeps(options.data));
  std::error_code error;
  for (const std::string& file : {options.cluster_file(), options.server_file()})
    if (fs::exists(file, error))
      return fail(Errc::exists,
                  fmt::format("{} exists: this machine has been set up before. `claudefs status` says "
                              "how its cluster is. If its node was removed, delete {}, {} and the node's "
                              "data directories, then run this again",
                              file, options.cluster_file(), options.server_file()));
  // The server would refuse it, but only after the token is used.
  if (!options.join.empty() && fs::exists(options.data + "/superblock", error))
    return fail(
        Errc::exists,
        fmt::format("{} has the data of a node: empty it if that node was removed, or choose another --data",
                    options.data));
  TRY(make_writable_directory(options.directory));
  return make_writable_directory(options.data);
}

Result<void> write_files(const SetupFlags& options, const cluster::ClusterSpec& spec, NodeId node) {
  // Where a machine's own name stands for 127.0.1.1, others would not reach a server that listens there.
  const std::string port = options.address.substr(options.address.rfind(':'));
  const std::string listen =
      cluster::is_loopback(options.address) ? "" : fmt::format("listen = \"0.0.0.0{}\"\n", port);
  const std::string text = fmt::format("node = {}\ncluster = \"{}\"\ndata = \"{}\"\nsize = \"{}\"\n{}", node,
                                       options.cluster_file(), options.data, options.size, listen);
  TRY(write_file(options.cluster_file(), cluster::format_spec(spec), 0600));
  TRY(write_file(options.server_file(), text));
  TRY(write_file(peers_file_of(options.cluster_file()), ""));
  if (!uses_systemd(options)) return {};
  TRY(give_to_server(peers_file_of(options.cluster_file())));
  TRY(give_to_server(options.cluster_file()));
  return give_to_server(options.data);
}

Result<void> start_server(const SetupFlags& options) {
  const std::string log = options.data + ".log";
  if (!uses_systemd(options)) {
    // These would override the server's file.
    for (const char* name : {"CLAUDEFS_CLUSTER", "CLAUDEFS_NODE", "CLAUDEFS_DATA", "CLAUDEFS_SIZE"})
      ::unsetenv(name);
    TRY(start_process({own_executable(), "server", "--config", options.server_file(), "--log-file", log},
                      log));
    fmt::print("The server was started without systemd, so it runs until the machine stops. Its log is {}.\n",
               log);
    return {};
  }
  TRY_ASSIGN(const pid_t pid,
             start_process({"/usr/bin/env", "systemctl", "enable", "--now", "claudefs-server"}, log));
  int status = 0;
  ::waitpid(pid, &status, 0);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return {};
  return fail(Errc::io_error, "the service does not start: `journalctl -u claudefs-server` says why");
}

runtime::Task<Result<void>> find_server(runtime::Reactor& reactor, cluster::ClusterSpec spec,
                                        std::string address) {
  const ClusterClient cluster = connect_cluster(reactor.env(), spec, {address}, 2s);
  const Result<void> found = co_await cluster.router->refresh().result();
  co_await cluster.rpc->stop();
  co_return found;
}

Result<void> wait_for_server(const cluster::ClusterSpec& spec, const std::string& address) {
  Result<void> found;
  for (const double start = monotonic_seconds(); monotonic_seconds() < start + kAnswersWithin;
       sleep_seconds(0.2)) {
    found = run_on_reactor([&](runtime::Reactor& reactor) { return find_server(reactor, spec, address); });
    if (found) return {};
  }
  return fail(Errc::unavailable,
              fmt::format("the server was started, and does not answer at {} after a minute: {}", address,
                          found.error().text));
}

// A new cluster takes tokens as soon as it has noticed that all its nodes run this release.
Result<std::string> first_token(const SetupFlags& options) {
  Result<std::string> token;
  for (const double start = monotonic_seconds(); monotonic_seconds() < start + kAnswersWithin;
       sleep_seconds(0.2)) {
    token = make_token(options.cluster_file(), "", kTokenMinutes);
    if (token || token.error().code != Errc::unsupported) break;
  }
  return token;
}

Result<void> set_up(SetupFlags options) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const u64 size, parse_capacity("--size", options.size, 128_MiB));
  options.address = with_default_port(options.address.empty() ? host_name() : options.address);
  TRY(cluster::check_node_address(options.address));
  options.directory = absolute_path(options.directory);
  options.data = absolute_path(options.data);
  TRY(check_place(options));
  Arrived own;
  if (options.restore.wanted) {
    own.node = NodeId{1};
    TRY_ASSIGN(own.spec, restore_first_node(options.restore, {own.node, options.address, options.rack},
                                            options.data, size));
  } else if (options.join.empty()) {
    own.node = NodeId{1};
    TRY_ASSIGN(own.spec,
               make_cluster(options.name, {{own.node, options.address, options.rack}}, kDefaultShards));
  } else {
    TRY_ASSIGN(const MountSource at, parse_mount_source(with_default_port(options.join)));
    TRY_ASSIGN(
        own,
        arrive({.at = at.address, .token = options.token, .address = options.address, .rack = options.rack}));
  }
  TRY(write_files(options, own.spec, own.node));
  TRY(start_server(options));
  TRY(wait_for_server(own.spec, options.address));
  fmt::print("This machine is node {} of the cluster {}, at {}.\n", own.node, own.spec.name, options.address);
  if (options.join.empty() && options.machines > 1) {
    fmt::print("\nRun one of these on each further machine, within {} minutes:\n", kTokenMinutes);
    for (unsigned machine = 1; machine < options.machines; ++machine) {
      TRY_ASSIGN(const std::string token, first_token(options));
      fmt::print("  claudefs setup --join {} --token {}\n", options.address, token);
    }
  }
  const std::string file =
      options.directory == "/etc/claudefs" ? "" : fmt::format(" --cluster {}", options.cluster_file());
  fmt::print("\nMount it on any node:\n  claudefs mount {} /mnt{}\n", options.address, file);
  return {};
}

}  // namespace

void add_setup(Cli& cli) {
  auto options = std::make_shared<SetupFlags>();
  CLI::App* command = add_command(
      cli, "setup", "make this machine a node of a new cluster, or of one that runs, and start it",
      [&cli, options] {
        return run_recorded(*cli.root.get_subcommand("setup"), options->cluster_file(),
                            [&] { return set_up(*options); });
      });
  command->add_option("--name", options->name, "the new cluster's name")->capture_default_str();
  command
      ->add_option("--machines", options->machines,
                   "how many nodes it will have: shows a token for each other one")
      ->check(CLI::Range(1, 1000))
      ->capture_default_str();
  add_option(command, "join", options->join, "HOST[:PORT] of any node of a cluster that runs");
  add_option(command, "token", options->token, "with --join: what `setup` or `node token` has shown");
  add_option(command, "address", options->address,
             "HOST:PORT at which others reach this node (default: this host's name, port 7700)");
  add_option(command, "rack", options->rack, "its failure domain");
  add_option(command, "data", options->data, "directory of the node's data, on a disk for ClaudeFS")
      ->capture_default_str();
  add_option(command, "size", options->size, "how much that may hold, as 500GiB (default: its disk)");
  command->add_option("--directory", options->directory, "where cluster.toml and server.toml are written")
      ->capture_default_str();
  add_setup_restore(command, options->restore);
}

}  // namespace claudefs::app
