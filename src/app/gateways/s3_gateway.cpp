#include "app/gateways/s3_gateway.h"

#include <unistd.h>

#include <fmt/format.h>

#include "access/s3/gateway.h"
#include "app/gateways/gateway_load.h"
#include "app/process/expiry_reporter.h"
#include "app/process/process.h"
#include "app/process/transport.h"
#include "base/log.h"
#include "bootstrap/user_file.h"
#include "client/cluster_mount.h"
#include "cluster/formats.h"
#include "manage/core/cluster_access.h"
#include "manage/core/enrolment.h"
#include "meta/level.h"
#include "meta/replica.h"
#include "net/self_signed.h"
#include "node/key_messages.h"
#include "objects/signed_gets.h"

namespace claudefs::app {
namespace {

// Below level 3 the shards ignore preconditions. A new cluster reaches it within seconds.
runtime::Task<Result<void>> wait_for_fencing(runtime::Env& env, cluster::Router& router) {
  for (int attempt = 0; cluster::formats_of(router.map()).level < 3; ++attempt) {
    if (attempt == 30)
      co_return fail(Errc::unsupported, fmt::format("S3 does not work yet: {}", meta::kNeedsLevel));
    co_await env.executor().sleep(std::chrono::seconds(1));
    co_await router.refresh();
  }
  co_return Result<void>();
}

// A client for each volume that has been used.
class S3Volumes final : public access::s3::Volumes {
 public:
  S3Volumes(runtime::Env& env, const S3Options& options)
      : env_(env),
        options_(options),
        signed_gets_(objects::open_signed_gets(env)),
        opening_(env.executor()) {}

  runtime::Task<Result<client::FileSystem*>> open(std::string name, VolumeId id) override {
    if (const auto found = mounts_.find(id); found != mounts_.end()) co_return &found->second->files();
    const auto turn = co_await opening_.lock();
    if (const auto found = mounts_.find(id); found != mounts_.end()) co_return &found->second->files();
    auto mount = std::make_unique<client::ClusterMount>(env_, settings_of(name));
    Result<void> started = co_await mount->start().result();
    if (started && id != VolumeId{} && mount->files().volume().id != id)
      started = fail(Errc::not_found, fmt::format("the volume {} was deleted and created again", name));
    if (started && id == VolumeId{}) started = co_await wait_for_fencing(env_, mount->router()).result();
    if (!started) {
      (void)co_await mount->stop().result();  // the error of the start says more
      co_return fail(started.error());
    }
    load_.add(*mount);
    client::FileSystem& files = mount->files();
    mounts_[files.volume().id] = std::move(mount);
    co_return &files;
  }

  runtime::Task<Result<bool>> nodes_encrypt() override {
    if (nodes_encrypt_) co_return true;  // it cannot be turned off
    client::ClusterMount& mount = *mounts_.begin()->second;
    std::vector<runtime::Task<Result<net::TypedReply<node::NodeKeyStatus>>>> calls;
    for (const cluster::NodeView& each : mount.router().map().nodes)
      calls.push_back(net::call(mount.rpc(), mount.router().address_of(each.id), node::GetNodeKeys(),
                                std::chrono::seconds(5)));
    const auto replies = co_await runtime::join_all(env_.executor(), std::move(calls));
    bool is_known = false;
    for (const auto& reply : replies) {
      if (reply ? reply->message.locked : reply.error().code != Errc::unsupported) continue;
      if (!reply || reply->message.version == 0) co_return false;
      is_known = true;
    }
    if (!is_known) co_return fail(Errc::unavailable, "no node says whether it encrypts");
    nodes_encrypt_ = true;
    co_return true;
  }

  runtime::Task<Result<bool>> is_paired(client::FileSystem& files) override {
    const meta::ReadQueue query{files.volume().id, meta::ReadQueue::kAfterAll};
    const auto reply =
        co_await mounts_.at(query.volume)->router().call(files.volume().root.shard(), query).result();
    if (!reply && reply.error().code != Errc::not_configured) co_return fail(reply.error());
    co_return reply.has_value();
  }

  void record(const client::FileSystem& files, const client::OperationSample& sample) override {
    load_.record(files, sample);
  }

  cluster::Router& router() { return mounts_.begin()->second->router(); }  // once a volume is open

  // So that requests which wait for the cluster do not hold up the end.
  void shorten_timeouts() {
    for (auto& [id, mount] : mounts_) mount->set_patience(std::chrono::seconds(10));
  }

  runtime::Task<void> stop() {
    load_.stop();
    std::vector<runtime::Task<Result<void>>> stopping;
    for (auto& [id, mount] : mounts_) stopping.push_back(mount->stop());
    co_await runtime::join_all(env_.executor(), std::move(stopping));  // what was acknowledged is durable
  }

 private:
  client::ClusterMount::Settings settings_of(const std::string& volume) const {
    client::ClusterMount::Settings out;
    out.identity = identity_of(options_.spec, NodeId{});
    out.seeds = addresses_of(options_.spec);
    out.patience = std::chrono::seconds(45);  // SDKs stop waiting for a response after 60 s
    out.chunks.cache_bytes = options_.cache_bytes;
    out.chunks.signed_gets = signed_gets_.get();
    out.files.dirty_bytes_total = options_.dirty_bytes;
    out.files.client_name = fmt::format("{}:s3", host_name());
    out.files.volume = volume;
    out.files.names = client::NameSync::sync;
    out.files.replay = false;  // an expired session fails its requests, which clients repeat
    return out;
  }

  runtime::Env& env_;
  const S3Options& options_;
  const std::unique_ptr<objects::SignedGets> signed_gets_;
  runtime::Mutex opening_;
  std::map<VolumeId, std::unique_ptr<client::ClusterMount>> mounts_;
  GatewayLoad load_{env_};
  bool nodes_encrypt_ = false;
};

std::vector<std::string> s3_host_names(const S3Options& options) {
  std::vector<std::string> hosts = {options.address.substr(0, options.address.rfind(':')), "127.0.0.1"};
  for (const std::string& domain : options.domains) hosts.insert(hosts.end(), {domain, "*." + domain});
  return hosts;
}

Result<std::shared_ptr<const net::TlsServer>> load_s3_tls(S3Options options, std::string& certificate) {
  if (options.http) return nullptr;
  if (options.certificate.empty()) {
    TRY(make_writable_directory(options.state));
    options.certificate = options.state + "/certificate.pem";
    options.key = options.state + "/key.pem";
    if (::access(options.certificate.c_str(), F_OK) != 0) {
      const net::Credentials made = net::make_self_signed(s3_host_names(options));
      TRY(write_file(options.key, made.key, 0600));
      TRY(write_file(options.certificate, made.certificate));
    }
    log::info("s3", "clients must trust this self-signed certificate",
              {log::kv("file", options.certificate)});
  }
  TRY_ASSIGN(certificate, bootstrap::read_user_file(options.certificate));
  TRY_ASSIGN(const std::string key, bootstrap::read_user_file(options.key));
  auto tls = net::TlsServer::create(certificate, key);
  if (!tls) tls.error().text = fmt::format("{}, {}: {}", options.certificate, options.key, tls.error().text);
  return tls;
}

runtime::Task<Result<Expiries>> fixed_expiries(Expiries expiries) { co_return expiries; }

runtime::Task<Result<void>> listen_for_s3(runtime::Reactor& reactor, const S3Options& options,
                                          access::s3::Gateway& gateway, S3Volumes& volumes,
                                          MetricsPage& metrics) {
  runtime::Env& env = reactor.env();
  std::string certificate;
  auto tls = co_await load_s3_tls(options, certificate);
  http::ServerOptions http_options{options.address, std::move(tls), access::s3::kHttpLimits};
  http_options.uses_all_reactors = true;
  co_await metrics.apply(options.metrics);
  const auto server = co_await http::Server::start(
      env, http_options, std::bind_front(&access::s3::Gateway::handle, &gateway), gateway.further_handler());
  const std::string holder = gateway_name("S3", options.address);
  Expiries certificates;
  add_certificate_expiry(certificates, certificate, holder);
  add_certificate_expiry(certificates, metrics.certificate(), "the metrics page of " + holder);
  runtime::Scope background(env.executor());
  background.spawn(
      report_expiries(&env, &volumes.router(), holder, std::bind_front(fixed_expiries, certificates)));
  runtime::Event stopping(env.executor());
  reactor.on_signal([&stopping](int) { stopping.set(); });
  log::info("s3", "serving",
            {log::kv("url", (options.http ? "http://" : "https://") + server->address()),
             log::kv("metrics", metrics.address())});
  co_await stopping.wait();
  reactor.on_signal(nullptr);
  volumes.shorten_timeouts();
  co_await server->stop();
  co_return Result<void>();
}

runtime::Task<Result<void>> serve_s3_volumes(runtime::Reactor& reactor, const S3Options& options,
                                             S3Volumes& volumes) {
  runtime::Env& env = reactor.env();
  client::FileSystem* const files = co_await volumes.open(access::s3::kCatalogVolume, VolumeId{});
  access::s3::Catalog catalog(env, *files, options.spec.secret);
  co_await catalog.start();
  const auto gateway = access::s3::Gateway::create(
      env, catalog, volumes, {options.domains, options.upload_expiry, !options.no_public_access_block});
  const auto collect = [&gateway, &env](admin::MetricSet& set) {
    admin::add_process_metrics(set, "s3", resident_bytes(), cpu_seconds());
    gateway->collect(set);
    collect_transport(env, set);
  };
  const auto issue = [&options] { return issue_for_page(options.spec, options.metrics); };
  MetricsPage metrics({env, collect, "", issue, true});
  const Result<void> outcome = co_await listen_for_s3(reactor, options, *gateway, volumes, metrics).result();
  co_await metrics.stop();
  co_await gateway->stop();
  co_await catalog.stop();
  co_return outcome;
}

}  // namespace

runtime::Task<Result<void>> serve_s3(runtime::Reactor& reactor, S3Options options) {
  options.domains.insert(options.domains.end(), {host_name(), "localhost"});
  S3Volumes volumes(reactor.env(), options);
  const Result<void> outcome = co_await serve_s3_volumes(reactor, options, volumes).result();
  co_await volumes.stop();
  co_return outcome;
}

}  // namespace claudefs::app
