#include "app/server/server.h"

#include <charconv>

#include <fmt/format.h>
#include <filesystem>

#include "admin/activity.h"
#include "admin/describe.h"
#include "admin/device_features.h"
#include "admin/io_latency.h"
#include "admin/metrics.h"
#include "app/mount/restart_report.h"
#include "app/process/expiry_reporter.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "app/server/reload.h"
#include "app/server/server_budgets.h"
#include "app/server/server_metrics.h"
#include "base/log.h"
#include "bootstrap/peers_file.h"
#include "bootstrap/user_file.h"
#include "cluster/address.h"
#include "manage/audit/backlog.h"
#include "manage/audit/changes.h"
#include "manage/core/enrolment.h"
#include "manage/core/store_credentials.h"
#include "manage/local/ask.h"
#include "node/log_damage.h"
#include "node/node.h"
#include "runtime/kernel_tls.h"
#include "runtime/pinned_directories.h"
#include "runtime/rounds.h"
#include "search/service.h"
#include "store/inspect.h"

namespace claudefs::app {
namespace {

// `size_limit` 0: the node may use the whole disk.
runtime::Task<Result<std::unique_ptr<store::Kv>>> make_rocks(runtime::Env& env, std::string directory,
                                                             u64 size_limit, u64 cache_bytes,
                                                             store::CipherPtr cipher) {
  bootstrap::Hardware hardware = bootstrap::probe_hardware();
  hardware.metadata_disk = (co_await env.disk().space(std::filesystem::path(directory).parent_path())).total;
  if (size_limit != 0) hardware.metadata_disk = std::min(hardware.metadata_disk, size_limit);
  co_return store::open_rocks(env, directory, rocks_budget(hardware, cache_bytes), std::move(cipher));
}

const runtime::BlockDevices& block_devices(node::Node& node) {
  return dynamic_cast<runtime::BlockDevices&>(node.env().disk());
}

admin::NodeDescription describe_state(node::Node& node) {
  admin::NodeDescription out;
  for (const node::Device& device : node.devices())
    out.devices.push_back({device.name, device.directory, device.used, device.total,
                           device.free.value_or(device.total - std::min(device.total, device.used)),
                           device.fault});
  std::ranges::move(admin::device_features(block_devices(node), out.devices),
                    std::back_inserter(out.features));
  const runtime::KernelTlsStatus tls = runtime::kernel_tls_status();
  out.features.push_back({"kernel_tls", tls.on, tls.why});
  out.incarnation = node.incarnation();
  out.refills = !node.raft().is_whole();
  out.alerts = node.partitions().report().alerts;
  describe_transport(node.env(), node.address_of(node.options().self), out);
  out.requires_tls = node.requires_tls();
  return out;
}

runtime::Task<Result<net::Reply>> describe_afresh(node::Node* node, const net::MethodTable::Handler* describe,
                                                  net::Request request) {
  co_await node->partitions().refresh_report();
  co_return co_await (*describe)(std::move(request)).result();
}

node::Options node_options(const ServerOptions& options, bool io_uring) {
  node::Options out;
  out.spec = options.spec;
  out.self = options.node;
  out.listen = options.listen;
  out.extra_addresses = options.extra_addresses;
  out.directories = options.directories;
  out.size_bytes = options.size_bytes;
  out.fast_bytes = options.fast_bytes;
  out.scrub_every = scrub_every(options);
  out.reduce_after = reduce_after(options);
  out.repair_rate = options.repair_rate;
  node::use_encrypted_rocks(out);
  out.open_kv = [size = options.directories.has_fast() ? options.fast_bytes : options.size_bytes,
                 cache = options.cache_bytes,
                 cipher = out.keys.cipher](runtime::Env& env, std::string directory) {
    return make_rocks(env, std::move(directory), size, cache, cipher);
  };
  out.keys.initial = options.key.preferred();
  // What counts is the configuration with which the node would restart.
  out.keys.read = [key = options.key,
                   again = options.read_again](node::KeySource source) -> Result<std::vector<std::string>> {
    if (!again) return key.read(source);
    TRY_ASSIGN(const ServerOptions now, again());
    return now.key.read(source);
  };
  out.open_http = runtime::Http::create;
  // Every heartbeat asks, and a new figure takes four system calls.
  out.resident_bytes = [bytes = u64{0}, valid_until = 0.0]() mutable {
    if (const double now = monotonic_seconds(); now >= valid_until) {
      bytes = resident_bytes();
      valid_until = now + 2;
    }
    return bytes;
  };
  out.register_methods = [io_uring](node::Node& node, net::MethodTable& methods) {
    admin::register_describe(node.env(), methods, io_uring, [&node] { return describe_state(node); });
    methods.intercept(admin::DescribeNode::kMethod,
                      [&node](const net::MethodTable::Handler& next, net::Request request) {
                        return describe_afresh(&node, &next, std::move(request));
                      });
  };
  return out;
}

Result<node::OwnStoreCredentials> own_store_credentials(runtime::Env& env, const std::string& path) {
  if (path.empty()) return node::OwnStoreCredentials();
  const Result<std::string> file = bootstrap::read_user_file(path);
  const Result<StoreProfile> source = file ? read_profile(*file, "default") : fail(file.error());
  if (!source)
    return fail(Errc::not_configured, fmt::format("--store-credentials {}: {}", path, source.error().text));
  return
      [kept = std::make_shared<RenewedCredentials>(env, *source, std::nullopt)] { return kept->current(); };
}

// The stores' directories exist only after their device was formatted and checked.
runtime::Task<Result<std::unique_ptr<store::Kv>>> pin_stores_then(
    store::DeviceDirectories directories, runtime::Task<Result<std::unique_ptr<store::Kv>>> open) {
  const std::array paths{directories.metadata(), directories.raft(), directories.journal()};
  for (const std::string& path : paths) co_await runtime::pin_directory(path);
  co_return co_await std::move(open).result();
}

std::vector<std::string> device_paths(const store::DeviceDirectories& directories) {
  std::vector<std::string> paths;
  for (const store::DevicePath& disk : directories.data_disks()) paths.push_back(disk.path);
  if (directories.has_fast()) paths.push_back(directories.fast);
  return paths;
}

std::string default_metrics_address(const std::string& listen) {
  const std::size_t colon = listen.rfind(':');
  int port = 0;
  std::from_chars(listen.data() + colon + 1, listen.data() + listen.size(), port);
  return fmt::format("{}:{}", listen.substr(0, colon), port + 1000);
}

std::string host_of(const std::string& address) { return address.substr(0, address.rfind(':')); }

runtime::Task<Result<Expiries>> server_expiries(const MetricsPage* metrics, std::string holder) {
  Expiries out;
  add_certificate_expiry(out, metrics->certificate(), "the metrics page of " + holder);
  co_return out;
}

MetricsPage::Parts metrics_parts(node::Node& node, const ServerOptions& options,
                                 const admin::ActivityTable& activity, const admin::IoMonitor& io,
                                 const runtime::Disk& disk) {
  node::Node* at = &node;
  const std::string name = node.address_of(options.node);
  const auto collect = [at, &activity, &io, &disk](admin::MetricSet& set) {
    collect_server(*at, set);
    collect_disk_bytes(disk, set);
    activity.collect(set);
    collect_transport(at->env(), set);
    const std::vector<admin::Device> devices = describe_state(*at).devices;
    io.collect(devices, set);
    admin::collect_device_features(block_devices(*at), devices, set);
  };
  return {node.env(),
          collect,
          default_metrics_address(cluster::listen_address(options.listen, name)),
          [spec = &options.spec, hosts = std::vector{host_of(name), host_of(node.address()), host_name(),
                                                     std::string("localhost")}] {
            return net::Authority::of(spec->id, spec->secret).issue_for_hosts(hosts);
          },
          false,
          [at] { return at->partitions().refresh_report(); }};
}

// Warns if other machines cannot reach this node. Debian's installer writes "127.0.1.1 host1" into /etc/hosts
// of host1, so a server that listens at this name is reachable only from its own machine.
void warn_if_alone(const node::Node& node, const ServerOptions& options) {
  const std::string name = node.address_of(options.node);
  if (options.spec.nodes.size() < 2 || cluster::is_loopback(name) || !cluster::is_loopback(node.address()))
    return;
  const std::string port = name.substr(name.rfind(':'));
  log::warn(
      "server",
      fmt::format("other machines cannot reach this node: its name {} stands for {} here; take that line "
                  "out of /etc/hosts, or start it with --listen 0.0.0.0{}",
                  name, node.address(), port));
}

runtime::Task<void> save_peers(node::Node& node, const ServerOptions& options) {
  const auto saved = std::make_shared<Result<void>>();
  co_await node.env().offload().run(
      [saved, file = options.cluster_file, id = options.spec.id, map = node.node_map()] {
        *saved = bootstrap::write_peers_file(file, id, map);
      });
  if (!*saved)
    log::warn("server",
              "the list of nodes cannot be saved: let the server's user write the file, or keep `others` in "
              "the cluster file current",
              {log::kv("error", saved->error().text)});
}

// Returns when the server is to stop.
runtime::Task<void> follow_node_map(node::Node& node, const ServerOptions& options,
                                    runtime::Event& stopping) {
  constexpr std::chrono::milliseconds kInterval{500};
  u64 epoch = 0;
  do {
    if (std::exchange(epoch, node.node_map().epoch) != node.node_map().epoch) {
      if (!options.cluster_file.empty()) co_await save_peers(node, options);
      if (node.node_map().find(options.node) == nullptr) {
        log::warn("server",
                  "this node was removed from the cluster, so its server stops: disable the service; its "
                  "directories are no longer needed");
        co_return;
      }
    }
  } while (!co_await stopping.wait_until(runtime::next_round(node.env().now(), kInterval)));
}

search::ServiceOptions search_options(const ServerOptions& options, node::Node& node) {
  const bool is_chosen = !options.index_directory.empty();
  const auto check = [&node, is_chosen]() -> Result<void> {
    if (is_chosen || node.keys().status().source == node::KeySource::cluster_file) return {};
    return fail(Errc::not_configured,
                "the index would hold names in plaintext beside metadata under your key; give the nodes an "
                "--index-dir on an encrypted file system");
  };
  return {options.node, is_chosen ? options.index_directory : options.directories.home().path + "/index",
          options.spec.name == "playground", check};
}

runtime::Task<Result<void>> run(runtime::Reactor& reactor, ServerOptions& options, node::Node& node,
                                const admin::ActivityTable& activity, const admin::IoMonitor& io,
                                search::Service& search, RestartRecorder& restarts,
                                std::optional<MetricsPage>& metrics, runtime::Event& stopping) {
  reactor.on_signal([&stopping](int signal) {
    log::info("server", "stopping", {log::kv("signal", signal)});
    stopping.set();
  });
  const Result<void> started = co_await node.start().result();
  if (!started)
    co_return started.error().code == Errc::cancelled&& stopping.is_set() ? Result<void>() : started;
  metrics.emplace(metrics_parts(node, options, activity, io, reactor.env().disk()));
  co_await metrics->apply(options.metrics);
  runtime::Scope background(reactor.env().executor());
  if (options.read_again) background.spawn(reload_on_hangup(reactor, options, node, *metrics));
  search.start(node.router());
  restarts.start(node.clock().env(), node.router());
  background.spawn(audit::record_all_changes(&node.service(), &node.router()));
  background.spawn(
      audit::flush_periodically({cluster_file_of(options), options.spec.id}, &reactor.env(), &node.router()));
  background.spawn(serve_events(node, options.alerts));
  const std::string holder = fmt::format("node {}", options.node);
  background.spawn(report_expiries(&reactor.env(), &node.router(), holder,
                                   std::bind_front(server_expiries, &*metrics, holder)));
  warn_if_alone(node, options);
  admin::log_device_features(block_devices(node), describe_state(node).devices);
  log::info("server", "serving",
            {log::kv("node", options.node), log::kv("address", node.address()),
             log::kv("metrics", metrics->address())});
  if (options.on_ready) options.on_ready();
  co_await follow_node_map(node, options, stopping);
  reactor.on_signal(nullptr);
  co_return Result<void>();
}

}  // namespace

std::string cluster_file_of(const ServerOptions& options) {
  if (!options.cluster_file.empty()) return options.cluster_file;
  const std::string& directory =
      options.directories.raw_data ? options.directories.fast : options.directories.data;
  const std::string beside = directory + ".cluster.toml";  // where release 0.1.0 put it
  std::error_code error;
  return std::filesystem::exists(beside, error) ? beside : directory + "/cluster.toml";
}
runtime::Duration scrub_every(const ServerOptions& options) {
  return std::chrono::hours(24) * options.scrub_days;
}
runtime::Duration reduce_after(const ServerOptions& options) {
  return std::chrono::minutes(options.reduce_minutes);
}

runtime::Task<Result<void>> serve(runtime::Reactor& reactor, ServerOptions options) {
  admin::ActivityTable activity(reactor.env());
  admin::IoMonitor io(reactor.env(), device_paths(options.directories));
  node::Options settings = node_options(options, reactor.on_io_uring());
  settings.open_kv = [open = settings.open_kv, directories = options.directories](runtime::Env& env,
                                                                                  std::string path) {
    return pin_stores_then(directories, open(env, std::move(path)));
  };
  settings.open_http = [&io](runtime::Env& env,
                             runtime::HttpOptions http) -> Result<std::unique_ptr<runtime::Http>> {
    TRY_ASSIGN(std::unique_ptr<runtime::Http> client, runtime::Http::create(env, std::move(http)));
    return io.timed(std::move(client));
  };
  settings.store_credentials = co_await own_store_credentials(reactor.env(), options.store_credentials);
  std::unique_ptr<search::Service> search;
  RestartRecorder restarts;
  settings.register_methods = [&activity, &restarts, &io, &search, others = settings.register_methods](
                                  node::Node& node, net::MethodTable& methods) {
    others(node, methods);
    activity.register_methods(methods);
    restarts.register_methods(methods);
    io.register_methods(methods);
    search->register_methods(methods);
  };
  runtime::Event stopping(reactor.env().executor());
  settings.keys.is_stopping = [&stopping] { return stopping.is_set(); };
  node::Node node(io.env(), std::move(settings));
  search = search::Service::create(reactor.env(), search_options(options, node));
  std::optional<MetricsPage> metrics;
  Result<void> outcome =
      co_await run(reactor, options, node, activity, io, *search, restarts, metrics, stopping).result();
  search->stop();
  if (metrics) co_await metrics->stop();
  co_await node.stop();
  co_return outcome;
}

runtime::Task<Result<void>> accept_data_loss(runtime::Reactor& reactor, ServerOptions options) {
  const store::Owner owner{options.spec.id, options.node};
  co_await store::look_for_superblock(reactor.env(), options.directories.home(), owner);
  node::Options settings = node_options(options, reactor.on_io_uring());
  settings.keys.read = [key = options.key](node::KeySource source) -> Result<std::vector<std::string>> {
    if (source != node::KeySource::passphrase) return key.read(source);
    TRY_ASSIGN(std::vector<std::string> readings, find_passphrase("", "Passphrase of the node"));
    if (readings.empty())
      return fail(Errc::locked, "give its passphrase in CLAUDEFS_PASSPHRASE, or at a terminal");
    return readings;
  };
  const std::string report = co_await node::accept_data_loss(reactor.env(), settings);
  fmt::print(
      "The loss is accepted, and recorded in {}.\nStart the server without --accept-data-loss, remount all "
      "clients, and run `claudefs fsck --repair`.\nFiles that changed shortly before the damage may have "
      "their older content.\n",
      report);
  const std::string cutoff = co_await node::describe_cutoff(reactor.env(), report);
  if (!cutoff.empty()) fmt::print("{}\n", cutoff);
  co_return Result<void>();
}

}  // namespace claudefs::app
