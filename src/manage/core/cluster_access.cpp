#include "manage/core/cluster_access.h"

#include <sys/random.h>
#include <unistd.h>

#include <filesystem>

#include <fmt/format.h>

#include "base/log.h"
#include "bootstrap/hardware.h"
#include "client/cluster_mount.h"
#include "manage/core/cluster_access.h"
#include "manage/local/process.h"

namespace claudefs::manage {

namespace {

// A user who lost the file must not be led to create a new cluster, because the data is in the old one.
std::string where_to_look(const std::string& missing) {
  for (const std::string& other :
       {std::string(kClusterFile), default_playground_directory() + "/cluster.toml"})
    if (std::error_code error; other != missing && std::filesystem::exists(other, error))
      return fmt::format("there is one at {}: name it with --cluster", other);
  return fmt::format(
      "every node and client of the cluster has a copy, mostly at {}: take it from one of them, or "
      "name another with --cluster",
      kClusterFile);
}

}  // namespace

Result<cluster::ClusterSpec> load_cluster_file(const std::string& path) {
  return bootstrap::load_cluster_file(path, [&path] { return where_to_look(path); });
}

bool may_read_cluster_file(const std::string& path) {
  return path != kClusterFile || ::access(kClusterFile, R_OK) == 0;
}

Result<std::optional<cluster::ClusterSpec>> load_own_cluster(const std::string& directory) {
  for (const std::string& path : {directory + ".cluster.toml", directory + "/cluster.toml"}) {
    std::error_code error;
    // Another type stands for a file at which this user may not look.
    if (std::filesystem::symlink_status(path, error).type() == std::filesystem::file_type::not_found)
      continue;
    if (const Result<std::string> text = read_file(path); !text && text.error().code == Errc::access_denied)
      return fail(
          Errc::not_configured,
          fmt::format("cluster file {}: {}; it holds the secret of this node's cluster: give it to the "
                      "user that runs the server (`chown {} {}`)",
                      path, text.error().text, ::geteuid(), path));
    TRY_ASSIGN(cluster::ClusterSpec spec, load_cluster_file(path));
    return std::optional(std::move(spec));
  }
  return std::nullopt;
}

Result<cluster::ClusterSpec> make_cluster(std::string name, std::vector<cluster::NodeSpec> nodes, u16 shards,
                                          u32 trash_hours) {
  TRY(bootstrap::check_ed25519());
  cluster::ClusterSpec spec;
  spec.name = std::move(name);
  spec.nodes = std::move(nodes);
  spec.shards = shards;
  spec.trash_hours = trash_hours;
  spec.tls_only = true;
  unsigned char secret[32];
  if (::getrandom(spec.id.data(), spec.id.size(), 0) != static_cast<ssize_t>(spec.id.size()) ||
      ::getrandom(secret, sizeof secret, 0) != static_cast<ssize_t>(sizeof secret))
    return fail_errno(errno, "draw a cluster secret");
  for (unsigned char byte : secret) spec.secret += fmt::format("{:02x}", byte);
  cluster::ClusterSpec named = spec;
  named.nodes = {{NodeId{1}, "localhost:1"}};
  if (!cluster::parse_spec(cluster::format_spec(named)))
    return fail(Errc::invalid_argument, "--name must be UTF-8 text, and not empty");
  return spec;
}

namespace {
runtime::Task<void> keep_result(runtime::Task<Result<void>> work, Result<void>& out) {
  out = co_await std::move(work);
}
}  // namespace

Result<void> run_on_reactor(std::function<runtime::Task<Result<void>>(runtime::Reactor&)> work,
                            runtime::ReactorOptions options) {
  const unsigned cores = bootstrap::probe_hardware().cores;
  if (options.reactors == 0) options.reactors = std::min(cores, kMaxReactors);
  options.max_offload_threads = std::max(cores, options.reactors);
  TRY_ASSIGN(std::unique_ptr<runtime::Reactor> reactor, runtime::Reactor::create(options));
  Result<void> result;
  reactor->run(keep_result(work(*reactor), result));
  return result;
}

namespace {
using FileWork = std::function<runtime::Task<Result<void>>(runtime::Env&, client::FileSystem&)>;

runtime::Task<Result<void>> with_files(runtime::Reactor& reactor, client::ClusterMount::Settings settings,
                                       FileWork work) {
  client::ClusterMount mount(reactor.env(), std::move(settings));
  Result<void> outcome = co_await mount.start().result();
  if (outcome) outcome = co_await work(reactor.env(), mount.files()).result();
  const Result<void> stopped = co_await mount.stop().result();
  co_return outcome ? stopped : outcome;
}
}  // namespace

Result<void> run_on_files(const std::string& cluster_file, client::Options options, FileWork work) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(cluster_file));
  client::ClusterMount::Settings settings;
  settings.identity = identity_of(spec, NodeId{});
  settings.seeds = addresses_of(spec);
  settings.connect_within = std::chrono::seconds(30);
  settings.files = std::move(options);
  return run_on_reactor([&](runtime::Reactor& reactor) { return with_files(reactor, settings, work); });
}

}  // namespace claudefs::manage
