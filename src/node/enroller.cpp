#include "node/enroller.h"

#include <nlohmann/json.hpp>

#include "base/cluster_secrets.h"
#include "base/hex.h"
#include "base/log.h"
#include "meta/audit_log.h"
#include "meta/client_admin.h"
#include "meta/clients.h"
#include "meta/nodes.h"
#include "meta/rights.h"
#include "meta/volumes.h"
#include "net/ip_network.h"
#include "net/next_authority.h"

namespace claudefs::node {

using cluster::Enrol;
using cluster::RenewCertificate;
using net::Subject;
using net::TypedReply;
using runtime::Task;

namespace {
constexpr std::int64_t kDay = 86'400'000'000'000;
constexpr std::int64_t kClocksDiffer = kDay;  // by less: a new certificate must hold at once everywhere

Result<void> check_token_kind(meta::Enrols enrols, const Enrol& message) {
  const bool is_node = enrols == meta::Enrols::node;
  if (is_node != message.address.empty()) return {};
  return fail(Errc::invalid_argument, is_node ? "this token is for a node: `claudefs setup --join`"
                                              : "this token is for a client: `claudefs enroll`");
}

// As the connection shows it, so the machine cannot choose it. Empty if the connection has ended.
std::string source_address_of(const net::Request& request) {
  const std::shared_ptr<net::Channel> channel = request.channel.lock();
  const std::string host = channel ? net::split_address(channel->peer_address()).host : "";
  return host.substr(0, host.find('%'));  // without an IPv6 zone
}

// A mistake must not use up the token. Returns true if the token is shared.
Task<Result<bool>> check_before_use(meta::ShardService& service, Enrol message) {
  if (!message.address.empty()) co_await cluster::check_address(message.address);
  const meta::ListJoinTokens ask{net::sha256(message.secret)};
  const auto found = co_await service.call_op(ShardId{0}, ask).result();
  if (!found && found.error().code != Errc::unsupported) co_return fail(found.error());
  if (!found || found->tokens.empty()) co_return false;
  co_await check_token_kind(found->tokens.front().enrols, message);
  co_return !found->shared.empty();
}

Task<Result<meta::UseToken::Reply>> use_token(meta::ShardService& service, Enrol message,
                                              std::string address) {
  const meta::TokenHash hash = net::sha256(message.secret);
  if (co_await check_before_use(service, message)) {
    const meta::UseSharedToken ask{hash, address, message.host};
    co_return co_await service.call_op(ShardId{0}, ask).result();
  }
  const meta::UseToken ask{hash, net::sha256(as_bytes(message.public_key)), message.host};
  co_return co_await service.call_op(ShardId{0}, ask).result();
}

Task<Result<std::vector<std::string>>> allowed_volume_names(meta::ShardService& service, std::string text) {
  const meta::Rights rights = co_await meta::parse_rights(text);
  std::vector<std::string> out;
  if (rights.volumes.empty()) co_return out;
  const meta::ListVolumesReply all = co_await service.call_op(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : all.volumes)
    if (rights.may_mount(volume.id)) out.push_back(volume.name);
  co_return out;
}

// The machine has no credentials yet, so it cannot record this itself.
Task<Result<void>> record_token_use(meta::ShardService& service, Enrol message, meta::UseToken::Reply use,
                                    std::string source) {
  constexpr std::size_t kMaxNameBytes = 300;
  const bool is_node = use.enrols == meta::Enrols::node;
  const nlohmann::json arguments =
      is_node ? nlohmann::json{{"address", message.address.substr(0, kMaxNameBytes)}}
              : nlohmann::json{{"client", use.client},
                               {"source", source},
                               {"name", meta::parse_rights(use.rights).value_or(meta::Rights()).name}};
  // It begins with the token's ID, and differs between the uses of a shared one.
  const std::string id = meta::join_token_id(net::sha256(message.secret)) +
                         hex_text(net::sha256(as_bytes(message.public_key))).substr(0, 8);
  const nlohmann::json record{{"id", id},
                              {"time", service.env().wall_now().ns / 1'000'000'000},
                              {"user", "token"},
                              {"from", message.host.substr(0, kMaxNameBytes)},
                              {"action", is_node ? "node join" : "enroll"},
                              {"arguments", arguments},
                              {"outcome", "done"},
                              {"error", ""}};
  const meta::AppendAudit op{meta::kAdminLog,
                             {record.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)}};
  const auto appended = co_await service.call_op(ShardId{0}, op).result();
  // Until an upgrade is finished there is no log.
  if (!appended && appended.error().code != Errc::unsupported) co_return fail(appended.error());
  co_return Result<void>();
}
}  // namespace

void Enroller::answer(net::MethodTable& methods) {
  methods.on<Enrol>(
      [this](Enrol message, const net::Request& request) {
        return enrol(std::move(message), source_address_of(request));
      },
      Subject::Kind::guest);
  methods.on<RenewCertificate>(
      [this](RenewCertificate message, const net::Request& request) {
        return renew(std::move(message), request.from);
      },
      Subject::Kind::client);
}

Result<net::Credentials> Enroller::certify(const std::string& public_key, const Subject& subject) const {
  const std::int64_t now = parts_.env.wall_now().ns;
  return net::issue_under_all(
      parts_.spec.id, parts_.spec.secret, public_key, subject,
      net::Validity{{now - kClocksDiffer}, {now + cluster::kCertificateHolds.count() * kDay}});
}

Task<Result<TypedReply<Enrol::Reply>>> Enroller::enrol(Enrol message, std::string address) {
  // A holder of the old secret could create a token, and would get the new one.
  if (!message.address.empty() && !ClusterSecrets(parts_.spec.secret).next().empty())
    co_return fail(Errc::access_denied,
                   "no node can join while the cluster's secret is being replaced: finish that first");
  const meta::UseToken::Reply use = co_await use_token(parts_.service, message, address);
  const bool is_node = use.enrols == meta::Enrols::node;
  co_await check_token_kind(use.enrols, message);
  TypedReply<Enrol::Reply> out;
  Enrol::Reply& reply = out.message;
  if (is_node) {
    const meta::AddNodeReply added =
        co_await parts_.service.call_op(ShardId{0}, meta::AddNode{message.address, message.rack});
    reply.node = added.id;
    reply.secret = parts_.spec.secret;
    reply.tls_only = parts_.spec.tls_only;
    for (const cluster::NodeSpec& node : parts_.spec.nodes)
      reply.nodes.push_back({node.id, node.address, node.rack});
    for (const cluster::NodeEntry& node : parts_.nodes().nodes)
      if (!node.founder && node.address != message.address) reply.others.push_back(node.address);
    reply.others.push_back(message.address);
  } else {
    const Subject client{
        .kind = Subject::Kind::client, .node = {}, .client = use.client, .rights = use.rights};
    const net::Credentials issued = co_await certify(message.public_key, client);
    reply.certificate = issued.certificate;
    reply.authority = issued.authority;
    if (auto names = co_await allowed_volume_names(parts_.service, use.rights).result())
      reply.volumes = std::move(*names);
    for (const cluster::NodeEntry& node : parts_.nodes().nodes)
      reply.nodes.push_back({node.id, node.address, node.rack});
  }
  co_await record_token_use(parts_.service, message, use, address);
  reply.cluster = parts_.spec.id;
  reply.name = parts_.spec.name;
  reply.shards = parts_.spec.shards;
  reply.trash_hours = parts_.spec.trash_hours;
  log::info(
      "cluster", is_node ? "a node joins with a token" : "a client is enrolled",
      {log::kv("host", message.host), is_node ? log::kv("node", reply.node) : log::kv("client", use.client)});
  co_return out;
}

Task<Result<TypedReply<RenewCertificate::Reply>>> Enroller::renew(RenewCertificate message,
                                                                  std::shared_ptr<const Subject> from) {
  if (from->kind != Subject::Kind::client)
    co_return fail(Errc::invalid_argument, "only an enrolled client has a certificate to renew");
  // This node may not have heard yet of a change of the rights, or of a revocation.
  const meta::ListClients::Reply listed =
      co_await parts_.service.call_op(ShardId{0}, meta::ListClients{from->client - 1});
  if (listed.clients.empty() || listed.clients.front().id != from->client || listed.clients.front().revoked)
    co_return fail(Errc::access_denied, "this client has been revoked: enroll it again with a new token");
  Subject client = *from;
  client.rights = listed.clients.front().rights;
  TypedReply<RenewCertificate::Reply> out;
  const net::Credentials issued = co_await certify(message.public_key, client);
  out.message = {issued.certificate, issued.authority};
  co_return out;
}

}  // namespace claudefs::node
