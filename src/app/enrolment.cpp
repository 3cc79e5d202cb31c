#include "app/enrolment.h"

#include <unistd.h>

#include <fmt/format.h>

#include "admin/join_tokens.h"
#include "app/admin_access.h"
#include "app/cluster_access.h"
#include "app/process.h"
#include "base/log.h"
#include "meta/clients.h"

namespace claudefs::app {
namespace {

using namespace std::chrono_literals;
constexpr runtime::Duration kAskWithin = 30s;
constexpr runtime::Duration kLookAtCertificateEvery = 1h;

runtime::Task<Result<void>> ask(runtime::Reactor& reactor, std::string at, net::Fingerprint authority,
                                cluster::Enrol message, cluster::Enrol::Reply& reply) {
  net::Identity guest;
  guest.tls = net::Identity::Tls::required;
  guest.guest_of = authority;
  const std::unique_ptr<net::Client> client = net::Client::create(reactor.env(), guest);
  auto answer = co_await net::call(*client, std::move(at), std::move(message), kAskWithin).result();
  co_await client->stop();
  if (!answer) co_return fail(answer.error());
  reply = std::move(answer->message);
  co_return Result<void>();
}

using TakeCredentials = std::function<Result<void>(const net::Credentials&)>;

runtime::Task<Result<net::Credentials>> renew(runtime::Env& env, const std::string& file,
                                              cluster::ClusterSpec spec) {
  const ClusterClient cluster = connect_cluster(env, spec, {}, kAskWithin);
  net::Credentials own = *spec.enrolled;
  const std::string public_key = co_await net::public_key_of(own.key);
  Result<net::TypedReply<cluster::RenewCertificate::Reply>> answer =
      fail(Errc::unavailable, "no node answers");
  for (const std::string& address : addresses_of(spec)) {
    answer = co_await net::call(*cluster.rpc, address, cluster::RenewCertificate{public_key}, 5s).result();
    if (answer) break;
  }
  co_await cluster.rpc->stop();
  if (!answer) co_return fail(answer.error());
  own.certificate = std::move(answer->message.certificate);
  spec.enrolled = std::make_shared<const net::Credentials>(own);
  co_await write_file(file, cluster::format_spec(spec), 0600);
  co_return own;
}

// Renews it when half of its time is over. Another mount of this machine may have done that.
runtime::Task<Result<void>> renew_in_time(runtime::Env& env, const std::string& file, TakeCredentials take) {
  const cluster::ClusterSpec spec = co_await load_cluster_file(file);
  if (!spec.enrolled) co_return Result<void>();
  const net::CertificateFacts facts = co_await net::read_certificate(spec.enrolled->certificate);
  const std::int64_t half = facts.validity.from.ns / 2 + facts.validity.until.ns / 2;
  if (env.wall_now().ns < half) co_return take(*spec.enrolled);
  const net::Credentials renewed = co_await renew(env, file, spec);
  log::info("cluster", "this client's certificate was renewed", {log::kv("file", file)});
  co_return take(renewed);
}

runtime::Task<Result<void>> renew_now(runtime::Env& env, std::string file) {
  const cluster::ClusterSpec spec = co_await load_cluster_file(file);
  if (!spec.enrolled) co_return fail(Errc::invalid_argument, file + " is not the file of an enrolled client");
  co_await renew(env, file, spec);
  co_return Result<void>();
}

runtime::Task<Result<void>> store_token(runtime::Task<Result<std::string>> created, std::string& out) {
  out = co_await std::move(created);
  co_return Result<void>();
}

}  // namespace

Result<void> renew_certificate(const std::string& cluster_file) {
  return run_on_reactor([&](runtime::Reactor& reactor) { return renew_now(reactor.env(), cluster_file); });
}

std::string with_default_port(const std::string& address) {
  return address.contains(':') && !address.ends_with(']') ? address : address + ":7700";
}

std::string host_name() {
  std::array<char, 256> name{};
  return ::gethostname(name.data(), name.size() - 1) == 0 ? name.data() : "unknown";
}

Result<Arrived> arrive(const Arrival& arrival) {
  TRY_ASSIGN(const cluster::Token token, cluster::parse_token(arrival.token));
  const std::string key = net::make_key();
  cluster::Enrol message{.secret = token.secret,
                         .public_key = net::public_key_of(key).value(),
                         .host = host_name(),
                         .address = arrival.address,
                         .rack = arrival.rack};
  cluster::Enrol::Reply reply;
  TRY(run_on_reactor(
      [&](runtime::Reactor& reactor) { return ask(reactor, arrival.at, token.authority, message, reply); }));
  Arrived out;
  out.node = reply.node;
  out.volumes = std::move(reply.volumes);
  out.spec.tls_only = reply.tls_only;
  out.spec.id = reply.cluster;
  out.spec.name = std::move(reply.name);
  out.spec.shards = reply.shards;
  out.spec.trash_hours = reply.trash_hours;
  out.spec.secret = std::move(reply.secret);
  out.spec.others = std::move(reply.others);
  for (cluster::Enrol::Node& node : reply.nodes)
    out.spec.nodes.push_back({node.id, std::move(node.address), std::move(node.rack)});
  if (arrival.address.empty())
    out.spec.enrolled = std::make_shared<const net::Credentials>(
        net::Credentials{std::move(reply.certificate), key, std::move(reply.authority)});
  return out;
}

Result<std::string> make_token(const std::string& cluster_file, const std::string& rights, u64 minutes) {
  log::set_level(log::Level::error);
  TRY_ASSIGN(const cluster::ClusterSpec spec, load_cluster_file(cluster_file));
  if (spec.enrolled)
    return fail(
        Errc::access_denied,
        fmt::format("{} is the file of an enrolled client; tokens are made where the cluster's own file is",
                    cluster_file));
  std::string token;
  TRY(run_as_admin(cluster_file, [&](runtime::Env& env, ClusterClient& cluster) {
    return store_token(admin::create_join_token(admin_of(env, cluster), spec, rights, minutes), token);
  }));
  return token;
}

runtime::Task<void> keep_certificate(runtime::Env& env, std::string cluster_file, TakeCredentials take) {
  for (;;) {
    const Result<void> done = co_await renew_in_time(env, cluster_file, take).result();
    if (!done)
      log::warn("cluster", "this client's certificate could not be renewed; it is tried again every hour",
                {log::kv("file", cluster_file), log::kv("error", done.error().to_string())});
    co_await env.executor().sleep(kLookAtCertificateEvery);
  }
}

}  // namespace claudefs::app
