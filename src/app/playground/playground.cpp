#include "app/playground/playground.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "access/fuse/mount.h"
#include "app/mount/mount_users.h"
#include "app/mount/unmount_sync.h"
#include "app/playground/playground_web.h"
#include "app/process/process.h"
#include "base/crc32c.h"
#include "cluster/formats.h"
#include "manage/core/cluster_access.h"
#include "manage/core/key_admin.h"
#include "manage/local/mount_table.h"
#include "manage/reports/json_text.h"
#include "manage/reports/text.h"
#include "meta/operations.h"
#include "store/superblock.h"

namespace claudefs::app {
namespace fs = std::filesystem;
namespace {
using namespace std::chrono_literals;
constexpr int kFirstPort = 17700;
// Playgrounds in different directories may start at the same moment, so they begin their search for free
// ports at different places.
int first_port(const std::string& directory) {
  constexpr u32 kPlaces = 500, kPortsEach = 20;
  return kFirstPort + static_cast<int>(crc32c(as_bytes(directory)) % kPlaces * kPortsEach);
}
constexpr double kStopSeconds = 20;
constexpr double kRestartSeconds = 10;
constexpr unsigned kCommitSeconds = 30;
constexpr double kServingSeconds = 60;

Result<void> save(const PlaygroundOptions& options) {
  const nlohmann::json state = {{"version", 1},
                                {"nodes", options.nodes},
                                {"mount", options.mount},
                                {"size", options.size_bytes},
                                {"fast_size", options.fast_bytes},
                                {"reduce_minutes", options.reduce_minutes}};
  return write_file(options.directory + "/playground.json", json_text(state) + "\n");
}

// A new cluster must also reach the level of its release: until then it refuses some commands.
runtime::Task<Result<void>> ask_every_shard(runtime::Reactor& reactor, cluster::ClusterSpec spec,
                                            bool is_new) {
  ClusterClient cluster = connect_cluster(reactor.env(), spec, {}, 1s);
  co_await cluster.router->refresh();
  for (u16 shard = 0; shard < spec.shards; ++shard)
    co_await cluster.router->call(ShardId{shard}, meta::ShardUsage());
  const cluster::ClusterMap map = cluster.router->map();
  co_await cluster.rpc->stop();
  if (is_new && cluster::formats_of(map).level < store::kNewestFormat)
    co_return fail(Errc::unavailable, "its nodes have not agreed on their format");
  co_return Result<void>();
}

void stop(const std::vector<pid_t>& processes) {
  for (const pid_t pid : processes) ::kill(pid, SIGTERM);
  for (const pid_t pid : processes) {
    if (wait_gone(pid, kStopSeconds)) continue;
    ::kill(pid, SIGKILL);
    wait_gone(pid, kStopSeconds);
  }
}

runtime::Task<Result<void>> check_none_locked(const cluster::ClusterSpec* spec, runtime::Reactor& reactor) {
  KeyAdmin admin(reactor.env(), *spec);
  const std::vector<KeyAdmin::Reply> replies = co_await admin.status(false);
  co_await admin.cluster.rpc->stop();
  const auto is_locked = [](const KeyAdmin::Reply& reply) { return reply.status && reply.status->locked; };
  if (std::ranges::none_of(replies, is_locked)) co_return Result<void>();
  co_return fail(Errc::locked,
                 "the nodes wait for their passphrase: run `claudefs unlock` with the playground's cluster "
                 "file, and then this command again");
}

// stop_client() kills a mount process that still waits to commit, so this comes first.
Result<void> commit_playground_writes(const std::string& mount) {
  TRY_ASSIGN(const access::fuse::Mounted mounted, access::fuse::find_mount(mount));
  const Result<void> synced = UnmountSync(mount, mounted, kCommitSeconds).before_unmount();
  if (synced || synced.error().code == Errc::connection_lost) return {};
  if (synced.error().code == Errc::timed_out)
    return fail(Errc::timed_out,
                fmt::format("writes to '{0}' are not committed yet, so nothing was stopped; start the nodes "
                            "with `claudefs playground up`, or discard the writes with "
                            "`claudefs umount --force {0}`",
                            mount));
  return fail(synced.error().code,
              fmt::format("writes to '{0}' may be lost: {1}; nothing was stopped; see client.log, then run "
                          "`claudefs umount --force {0}` and try again",
                          mount, synced.error().text));
}
}  // namespace

std::string default_playground_mount() { return home_directory() + "/claudefs"; }

Result<Playground> Playground::open(const std::string& directory) {
  const Result<std::string> text = read_file(directory + "/playground.json");
  if (!text)
    return fail(Errc::not_found,
                fmt::format("{} holds no playground; make one with `claudefs playground up --dir {}`",
                            directory, directory));
  const nlohmann::json state = nlohmann::json::parse(*text, nullptr, false);
  if (state.is_discarded() || !state.contains("nodes"))
    return fail(Errc::corrupt,
                fmt::format("{}/playground.json is damaged; `claudefs playground destroy` is no longer safe: "
                            "remove the directory by hand",
                            directory));
  Playground out;
  out.options_.directory = directory;
  out.options_.nodes = state.value("nodes", 0u);
  out.options_.mount = state.value("mount", std::string());
  out.options_.size_bytes = state.value("size", u64{0});
  out.options_.fast_bytes = state.value("fast_size", u64{0});
  out.options_.reduce_minutes = state.value("reduce_minutes", PlaygroundOptions().reduce_minutes);
  TRY_ASSIGN(out.spec_, load_cluster_file(directory + "/cluster.toml"));
  out.options_.shards = out.spec_.shards;
  out.options_.trash_hours = out.spec_.trash_hours;
  return out;
}

Result<Playground> Playground::open_or_create(const PlaygroundOptions& options) {
  std::error_code error;
  if (fs::exists(options.directory + "/playground.json", error)) return open(options.directory);
  if (fs::exists(options.directory, error) && !fs::is_empty(options.directory, error))
    return fail(Errc::invalid_argument,
                fmt::format("{} holds other files; choose an empty or new --dir", options.directory));
  fs::create_directories(options.directory, error);
  if (error) return fail(Errc::io_error, fmt::format("make {}: {}", options.directory, error.message()));
  // The nodes get consecutive ports; the ports after these are for their metrics pages.
  TRY_ASSIGN(const int port, find_free_ports(static_cast<int>(options.nodes) * 2,
                                             options.first_port.value_or(first_port(options.directory))));
  std::vector<cluster::NodeSpec> nodes;
  for (unsigned n = 1; n <= options.nodes; ++n)
    nodes.push_back(
        {NodeId{static_cast<u16>(n)}, fmt::format("127.0.0.1:{}", port + static_cast<int>(n) - 1)});
  TRY_ASSIGN(const cluster::ClusterSpec spec,
             make_cluster("playground", nodes, options.shards, options.trash_hours));
  TRY(write_file(options.directory + "/cluster.toml", cluster::format_spec(spec), 0600));
  TRY(save(options));
  TRY_ASSIGN(Playground made, open(options.directory));
  made.is_new_ = true;
  return made;
}

std::string Playground::node_path(unsigned node, const char* name) const {
  return fmt::format("{}/node-{}/{}", options_.directory, node, name);
}
std::string Playground::client_path(const char* name) const {
  return fmt::format("{}/client.{}", options_.directory, name);
}

std::optional<pid_t> Playground::node_process(unsigned node) const {
  if (const auto child = children_.find(node); child != children_.end() && child_runs(child->second))
    return child->second;
  return living_process(node_path(node, "pid"), node_path(node, "data"));
}
std::optional<pid_t> Playground::client_process() const {
  // The successor of a dead process needs a moment to write the pid file.
  for (const double start = monotonic_seconds();; sleep_seconds(0.02)) {
    const std::optional<pid_t> pid = living_process(client_path("pid"), options_.mount);
    if (pid || !has_supervisor(options_.mount) || monotonic_seconds() > start + kRestartSeconds) return pid;
  }
}
bool Playground::node_runs(unsigned node) const { return node_process(node).has_value(); }
bool Playground::mounted() const { return client_process() && is_claudefs_mount(options_.mount); }

Result<void> Playground::check_node(unsigned node) const {
  if (node >= 1 && node <= options_.nodes) return {};
  return fail(Errc::invalid_argument,
              fmt::format("there is no node {}: this playground has nodes 1 to {}", node, options_.nodes));
}

// Call after the node was started.
Result<void> Playground::check_runs(unsigned node) const {
  if (node_runs(node)) return {};
  const Result<std::string> log = read_file(node_path(node, "log"));
  const std::string tail = log ? log->substr(log->size() - std::min<std::size_t>(log->size(), 600)) : "";
  return fail(Errc::unavailable, fmt::format("node {} ended at its start; the end of {}:\n{}", node,
                                             node_path(node, "log"), tail));
}

int Playground::port_of(unsigned node) const {
  const std::string& address = spec_.nodes[node - 1].address;
  return std::atoi(address.c_str() + address.rfind(':') + 1);
}

Result<void> Playground::start_node(unsigned node) {
  TRY(check_node(node));
  if (node_runs(node)) return {};
  std::error_code error;
  fs::create_directories(fmt::format("{}/node-{}", options_.directory, node), error);
  const std::string metrics = fmt::format("127.0.0.1:{}", port_of(node) + static_cast<int>(options_.nodes));
  std::vector<std::string> command = {own_executable(),   "server",
                                      "--cluster",        options_.directory + "/cluster.toml",
                                      "--node",           std::to_string(node),
                                      "--data",           node_path(node, "data"),
                                      "--size",           std::to_string(options_.size_bytes),
                                      "--metrics",        metrics,
                                      "--log-file",       node_path(node, "log"),
                                      "--reduce-minutes", std::to_string(options_.reduce_minutes)};
  if (options_.fast_bytes != 0) {
    command.insert(command.end(), {"--fast", node_path(node, "fast")});
    command.insert(command.end(), {"--fast-size", std::to_string(options_.fast_bytes)});
  }
  TRY_ASSIGN(const pid_t pid, start_process(command, node_path(node, "log")));
  children_[node] = pid;
  return write_file(node_path(node, "pid"), std::to_string(pid));
}

Result<void> Playground::kill_node(unsigned node) {
  TRY(check_node(node));
  const std::optional<pid_t> pid = node_process(node);
  if (!pid)
    return fail(Errc::not_found,
                fmt::format("node {} does not run; `claudefs playground start {}` starts it", node, node));
  ::kill(*pid, SIGKILL);
  wait_gone(*pid, kStopSeconds);
  return {};
}

Result<void> Playground::wait_for_node(unsigned node) const {
  for (const double start = monotonic_seconds(); monotonic_seconds() < start + kServingSeconds;
       sleep_seconds(0.02)) {
    TRY(check_runs(node));
    if (accepts_connections(port_of(node))) return {};
  }
  return fail(Errc::unavailable, fmt::format("node {} runs, but takes no connections after a minute; see {}",
                                             node, node_path(node, "log")));
}

Result<void> Playground::wait_until_serving() {
  const double start = monotonic_seconds();
  Result<void> last;
  for (bool told = false; monotonic_seconds() < start + kServingSeconds;) {
    for (unsigned n = 1; n <= options_.nodes; ++n) TRY(check_runs(n));
    last = run_on_reactor(
        [this](runtime::Reactor& reactor) { return ask_every_shard(reactor, spec_, is_new_); });
    if (told && last) std::fputs("\n", stderr);
    if (last) return {};
    if (!is_new_) TRY(run_on_reactor(std::bind_front(check_none_locked, &spec_)));
    if (monotonic_seconds() > start + 2 && ::isatty(2) != 0) {
      told = true;
      std::fprintf(stderr, "\rwaiting for the cluster to serve: %.0f s", monotonic_seconds() - start);
    }
    sleep_seconds(0.1);
  }
  return fail(Errc::unavailable, "the cluster does not serve after a minute: " + last.error().text);
}

Result<void> Playground::mount_at(const std::string& directory) {
  if (directory == options_.mount) return {};
  if (mounted()) {
    TRY(commit_playground_writes(options_.mount));
    const std::optional<pid_t> client = client_process();
    if (const Result<void> gone = access::fuse::unmount_idle(options_.mount); !gone)
      return fail(gone.error().code,
                  fmt::format("this playground is mounted at {}, and that cannot be unmounted now: {}",
                              options_.mount, gone.error().text));
    stop_client(client);
  }
  options_.mount = directory;
  return save(options_);
}

Result<void> Playground::mount() {
  std::error_code error;
  // A dead daemon has left it.
  if (is_claudefs_mount(options_.mount)) TRY(access::fuse::unmount(options_.mount));
  fs::create_directories(options_.mount, error);
  std::vector<std::string> command = {own_executable(),
                                      "mount",
                                      spec_.nodes[0].address,
                                      options_.mount,
                                      "--cluster",
                                      options_.directory + "/cluster.toml",
                                      "--log-file",
                                      client_path("log"),
                                      "--pid-file",
                                      client_path("pid")};
  TRY_ASSIGN(const pid_t pid, start_process(command, client_path("out")));
  int status = 0;
  ::waitpid(pid, &status, 0);
  if (WIFEXITED(status) && WEXITSTATUS(status) == 0) return {};
  const Result<std::string> out = read_file(client_path("out"));
  return fail(Errc::io_error, fmt::format("mounting {} failed: {}", options_.mount,
                                          out && !out->empty() ? *out : "see " + client_path("log")));
}

Result<bool> Playground::up() {
  bool changed = false;
  for (unsigned n = 1; n <= options_.nodes; ++n) {
    if (node_runs(n)) continue;
    changed = true;
    TRY(start_node(n));
  }
  TRY(wait_until_serving());
  // A successor that has waited for the nodes either serves the mount now, or commits and exits.
  if (const auto here = access::fuse::find_mount(options_.mount); here && mounted())
    TRY(UnmountSync(options_.mount, *here, kCommitSeconds).wait_for_successor());
  if (!options_.mount.empty() && !mounted()) {
    changed = true;
    TRY(mount());
  }
  return changed;
}

Result<void> Playground::down() {
  if (mounted()) TRY(commit_playground_writes(options_.mount));
  return stop_processes();
}

// A process that dies has a successor, so there may be several.
void Playground::stop_client(std::optional<pid_t> client) const {
  const double deadline = monotonic_seconds() + kStopSeconds;
  for (; client; client = client_process()) {
    ::kill(*client, SIGTERM);
    if (wait_gone(*client, deadline - monotonic_seconds())) continue;
    kill_with_supervisor(*client);
    if (!wait_gone(*client, kStopSeconds)) return;
  }
}

// Each process is looked up before it begins to end: from then on Linux does not show its command line.
Result<void> Playground::stop_processes() {
  if (!options_.mount.empty()) {
    const std::optional<pid_t> client = client_process();
    if (is_claudefs_mount(options_.mount)) TRY(access::fuse::unmount(options_.mount));
    stop_client(client);
  }
  if (const std::optional<pid_t> web = playground_web_process(options_.directory)) stop({*web});
  std::vector<pid_t> nodes;
  for (unsigned n = 1; n <= options_.nodes; ++n)
    if (const std::optional<pid_t> pid = node_process(n)) nodes.push_back(*pid);
  stop(nodes);
  return {};
}

Result<void> Playground::destroy() {
  TRY(stop_processes());
  std::error_code error;
  fs::remove_all(options_.directory, error);
  if (error) return fail(Errc::io_error, fmt::format("remove {}: {}", options_.directory, error.message()));
  // fs::remove keeps a directory that is not empty
  if (!options_.mount.empty()) fs::remove(options_.mount, error);
  return {};
}

std::string Playground::summary() const {
  const std::string dir =
      options_.directory == default_playground_directory() ? "" : " --dir " + options_.directory;
  const std::string self = ::system("command -v claudefs >/dev/null") == 0 ? "claudefs" : own_executable();
  std::string out = fmt::format("ClaudeFS runs: {} nodes in {}\n", options_.nodes, options_.directory);
  if (!options_.mount.empty()) out += fmt::format("  files       {}\n", options_.mount);
  out += fmt::format("  health      {} playground status{}\n", self, dir);
  if (options_.nodes > 2) {
    out += fmt::format("  kill one    {} playground kill 2{}    (go on working: nothing stops)\n", self, dir);
    out += fmt::format("  bring back  {} playground start 2{}\n", self, dir);
  }
  if (!options_.mount.empty()) out += fmt::format("  measure     {} bench {}\n", self, options_.mount);
  out += fmt::format("  stop        {} playground down{}      (`up` starts it again, with all files)\n", self,
                     dir);
  out += fmt::format("  remove      {} playground destroy{}   (with all files)\n", self, dir);
  out += fmt::format("  logs        {0}/node-*/log, {0}/client.log\n", options_.directory);
  return out;
}

}  // namespace claudefs::app
