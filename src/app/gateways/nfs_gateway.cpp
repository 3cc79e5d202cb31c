#include "app/gateways/nfs_gateway.h"

#include <map>

#include <fmt/format.h>

#include "access/nfs/gateway.h"
#include "app/gateways/gateway_load.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "base/cluster_secrets.h"
#include "base/log.h"
#include "client/cluster_mount.h"
#include "manage/core/client_address.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "meta/exports.h"
#include "meta/volumes.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
using runtime::Task;
constexpr runtime::Duration kNfsPatience = std::chrono::hours(24 * 365);
// After the signal to end, first the calls of clients wait for the cluster, then what they have left behind.
constexpr runtime::Duration kNfsLastPatience = 10s;
constexpr runtime::Duration kNfsNoPatience = 3s;
constexpr runtime::Duration kListWithin = 10s;
// Clients go on through other gateways, and must not wait long for what a dead one held.
constexpr runtime::Duration kNfsSilent = 4s;

// A mount for each volume that is exported.
class MountedVolumes final : public access::nfs::Volumes {
 public:
  MountedVolumes(runtime::Env& env, const NfsOptions& options)
      : env_(env),
        options_(options),
        signed_gets_(objects::open_signed_gets(env)),
        cluster_(connect_cluster(env, options.spec, {}, kListWithin)),
        opening_(env.executor()),
        ended_(env.executor()),
        scope_(env.executor()) {}

  Task<Result<meta::Exports>> exports() override {
    co_return co_await cluster_.router->call(ShardId{0}, meta::ListExports()).result();
  }

  Cluster cluster() override { return {cluster_.router.get(), host_name()}; }

  Task<Result<meta::Gateways>> meet(meta::MeetGateways gateway) override {
    co_return co_await cluster_.router->call(ShardId{0}, std::move(gateway)).result();
  }

  Task<Result<client::FileSystem*>> open(std::string volume) override {
    const auto turn = co_await opening_.lock();
    if (ending_) co_return fail(Errc::unavailable, "the server is about to end");
    const meta::Volume now = co_await cluster_.router->call(ShardId{0}, meta::FindVolume(volume));
    std::unique_ptr<client::ClusterMount>& mount = mounts_[now.id];
    if (mount != nullptr) co_return &mount->files();
    starting_ = std::make_unique<client::ClusterMount>(env_, settings_of(volume));
    const Result<void> started = co_await starting_->start().result();
    if (!started) {
      (void)co_await starting_->stop().result();  // the error of the start says more
      starting_.reset();
      co_return fail(started.error());
    }
    mount = std::move(starting_);
    load_.add(*mount);
    co_return &mount->files();
  }

  void record(const client::FileSystem& files, const client::OperationSample& sample) override {
    load_.record(files, sample);
  }

  // Whoever waits for the cluster, now or later, gives up soon. Call it before anybody waits for the end of
  // running calls.
  void hurry() {
    ending_ = true;
    scope_.spawn(lose_patience());
  }

  Task<void> stop() {
    load_.stop();
    std::vector<Task<void>> stopping;
    for (auto& [id, mount] : mounts_)
      if (mount != nullptr) stopping.push_back(stop_one(mount.get()));
    co_await runtime::join_all(env_.executor(), std::move(stopping));
    ended_.set();
    co_await scope_.join();
    co_await cluster_.rpc->stop();
  }

 private:
  void set_patience(runtime::Duration patience) {
    cluster_.router->set_give_up_after(patience);
    if (starting_ != nullptr) starting_->set_patience(patience);
    for (auto& [id, mount] : mounts_)
      if (mount != nullptr) mount->set_patience(patience);
  }
  Task<void> lose_patience() {
    set_patience(kNfsLastPatience);
    if (!co_await ended_.wait_until(env_.now() + kNfsLastPatience)) set_patience(kNfsNoPatience);
  }
  static Task<void> stop_one(client::ClusterMount* mount) {
    const Result<void> done = co_await mount->stop().result();
    if (!done) log::error("nfs", "the last writes are lost", {log::kv("error", done.error().to_string())});
  }

  client::ClusterMount::Settings settings_of(const std::string& volume) const {
    client::ClusterMount::Settings out;
    out.identity = identity_of(options_.spec, NodeId{});
    out.seeds = addresses_of(options_.spec);
    out.connect_within = kListWithin;  // the cluster has just answered
    out.patience = kNfsPatience;
    out.chunks.cache_bytes = options_.cache_bytes;
    out.chunks.signed_gets = signed_gets_.get();
    out.files.dirty_bytes_total = options_.dirty_bytes;
    out.files.client_name = fmt::format("{}:nfs", host_name());
    out.files.volume = volume;
    out.files.silent_after = kNfsSilent;
    out.files.leaves_locks = true;
    out.files.names = client::NameSync::sync;  // NFS clients take every answer for durable
    return out;
  }

  runtime::Env& env_;
  const NfsOptions& options_;
  const std::unique_ptr<objects::SignedGets> signed_gets_;
  ClusterClient cluster_;
  runtime::Mutex opening_;
  bool ending_ = false;
  std::unique_ptr<client::ClusterMount> starting_;
  std::map<VolumeId, std::unique_ptr<client::ClusterMount>> mounts_;  // they stay until the end
  GatewayLoad load_{env_};
  runtime::Event ended_;
  runtime::Scope scope_;
};

void collect(const access::nfs::GatewayStats& stats, admin::MetricSet& set) {
  using admin::MetricKind;
  admin::add_process_metrics(set, "nfs", resident_bytes(), cpu_seconds());
  const auto counter = [&set](const char* name, const char* help, u64 value) {
    set.add(MetricKind::counter, name, help, static_cast<double>(value));
  };
  const auto gauge = [&set](const char* name, const char* help, u64 value) {
    set.add(MetricKind::gauge, name, help, static_cast<double>(value));
  };
  counter("claudefs_nfs_calls_total", "Calls of NFS clients.", stats.rpc.calls);
  counter("claudefs_nfs_malformed_total", "Records that are no calls.", stats.rpc.malformed);
  gauge("claudefs_nfs_connections", "Connections of NFS clients.", stats.rpc.connections);
  gauge("claudefs_nfs_exports", "Directories that are exported.", stats.exports);
  gauge("claudefs_nfs_open_files", "Files that clients have used lately.", stats.open_files);
  counter("claudefs_nfs_read_bytes_total", "Bytes that clients have read here.", stats.read_bytes);
  counter("claudefs_nfs_written_bytes_total", "Bytes that clients have written here.", stats.written_bytes);
  gauge("claudefs_nfs_gateways", "NFS servers of the cluster that this one knows.", stats.gateways);
  counter("claudefs_nfs_layouts_total", "Layouts given to clients, by which they use several servers.",
          stats.layouts);
  counter("claudefs_nfs_layout_errors_total", "Failures of data servers that clients have told.",
          stats.layout_errors);
  gauge("claudefs_nfs_delegations", "Files that clients open and read without a question.",
        stats.delegations);
  counter("claudefs_nfs_delegations_recalled_total", "Files that clients were asked to give back.",
          stats.delegations_recalled);
  counter("claudefs_nfs_reclaims_refused_total", "Locks and share reservations lost before a reclaim.",
          stats.reclaims_refused);
  counter("claudefs_nfs_loan_uses_total", "File operations that further reactors answered from loans.",
          stats.loan_uses);
  counter("claudefs_nfs_main_calls_total", "File operations that further reactors passed to the main one.",
          stats.main_calls);
}

u16 port_of(const std::string& address) {
  return static_cast<u16>(std::strtoul(address.c_str() + address.rfind(':') + 1, nullptr, 10));
}

// Without an address only those clients come here that have mounted this gateway.
void join_others(access::nfs::Gateway& gateway, const Result<std::string>& address) {
  if (address) {
    log::info("nfs", "clients of all gateways may read and write here", {log::kv("address", *address)});
    return gateway.join(*address);
  }
  log::warn("nfs", "clients of other gateways are not sent here: name the address with --address",
            {log::kv("error", address.error().to_string())});
}

Task<void> close_after_timeout(runtime::Stream* stream, runtime::Event* done, runtime::Instant deadline) {
  if (!co_await done->wait_until(deadline)) stream->close();
}

Task<Result<void>> register_with_rpcbind(runtime::Env& env, access::nfs::Gateway& gateway, std::string nfs) {
  auto& sockets = dynamic_cast<runtime::HostSockets&>(env.network());
  const std::unique_ptr<runtime::Stream> rpcbind = co_await sockets.connect_unix("/run/rpcbind.sock");
  runtime::Event done(env.executor());
  runtime::Scope scope(env.executor());
  scope.spawn(close_after_timeout(rpcbind.get(), &done, env.now() + 5s));
  const Result<void> outcome =
      co_await gateway.register_ports(rpcbind.get(), port_of(nfs), nfs.starts_with('[')).result();
  done.set();
  co_await scope.join();
  co_return outcome;
}

// Clients that know the port need no port mapper, and rpcbind may have its place.
Task<void> tell_ports(runtime::Env& env, access::nfs::Gateway& gateway, std::string address,
                      std::string nfs) {
  if (address == "off") co_return;
  const u16 port = port_of(nfs);
  Result<std::unique_ptr<runtime::Listener>> listener = env.network().listen(address);
  if (listener) {
    auto udp = dynamic_cast<runtime::HostSockets&>(env.network()).listen_udp((*listener)->address());
    if (!udp)
      log::warn("nfs", "the port mapper serves TCP only", {log::kv("error", udp.error().to_string())});
    co_return gateway.serve_ports(std::move(*listener), udp ? std::move(*udp) : nullptr, port);
  }
  std::string error = listener.error().to_string();
  if (listener.error().code == Errc::address_in_use && port_of(address) == 111) {
    const Result<void> registered = co_await register_with_rpcbind(env, gateway, nfs).result();
    if (registered) co_return log::info("nfs", "registered with rpcbind");
    error = "port 111 is in use, and " + registered.error().text;
  }
  log::warn("nfs",
            "there is no port mapper: clients of NFS 3 must name the ports, as `mount -o port=N,mountport=N`",
            {log::kv("port", port), log::kv("error", error)});
}

}  // namespace

Task<Result<void>> serve_nfs(runtime::Reactor& reactor, NfsOptions options) {
  runtime::Env& env = reactor.env();
  runtime::Event stopping(env.executor());
  reactor.on_signal([&stopping](int signal) {
    log::info("nfs", "stopping", {log::kv("signal", signal)});
    stopping.set();
  });
  std::unique_ptr<runtime::Listener> listener = co_await env.network().listen(options.listen);
  const std::string address = listener->address();
  MountedVolumes volumes(env, options);
  const std::unique_ptr<runtime::Kerberos> kerberos = runtime::system_kerberos(options.keytab);
  // File handles must outlive a replacement of the secret.
  const auto gateway =
      access::nfs::Gateway::create(env, volumes, ClusterSecrets(options.spec.secret).original(), *kerberos);
  const auto collect_all = [&](admin::MetricSet& set) {
    collect(gateway->stats(), set);
    collect_transport(env, set);
  };
  MetricsPage metrics(
      {env, collect_all, "", [&] { return issue_for_page(options.spec, options.metrics); }, true});
  Result<void> outcome = co_await metrics.apply(options.metrics).result();
  if (outcome && !options.state.empty()) outcome = co_await gateway->recover_locks(options.state).result();
  if (outcome) {
    gateway->serve(std::move(listener));
    co_await tell_ports(env, *gateway, options.ports, address);
    Result<std::string> reached_at;
    co_await env.offload().run([&] {  // names are looked up, which may take a while
      reached_at = client_address(options.address, address, addresses_of(options.spec));
    });
    if (options.pnfs) join_others(*gateway, reached_at);
    log::info("nfs", "serving", {log::kv("address", address), log::kv("metrics", metrics.address())});
    co_await stopping.wait();
  }
  reactor.on_signal(nullptr);
  volumes.hurry();
  co_await gateway->stop();
  co_await metrics.stop();
  co_await volumes.stop();
  co_return outcome;
}

}  // namespace claudefs::app
