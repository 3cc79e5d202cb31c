#include "admin/clients.h"

#include <algorithm>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "meta/client_admin.h"
#include "meta/session_volume.h"
#include "meta/volumes.h"
#include "net/ip_network.h"
#include "runtime/scope.h"

namespace claudefs::admin {
using namespace std::chrono_literals;
using meta::AskSessions;
namespace {

// Nodes up to 0.4.0 still admit clients before 0.3.0, which do not name their release.
std::string shown_release(const net::ConnectionInfo& peer) {
  return peer.release.empty() ? "<0.3.0" : peer.release;
}

runtime::Task<Result<std::vector<net::ConnectionInfo>>> ask_outdated_connections(net::Client* rpc,
                                                                                 cluster::NodeView node) {
  auto reply = co_await net::call(*rpc, node.address, net::ListConnections(), 3s);
  std::erase_if(reply.message.connections, [&node](const net::ConnectionInfo& peer) {
    return peer.tls && !peer.release.empty() && node.stats.version.starts_with(peer.release);
  });
  co_return std::move(reply.message.connections);
}

runtime::Task<Result<std::vector<ConnectedSession>>> ask_node_sessions(net::Client* rpc,
                                                                       std::string address) {
  const auto reply = co_await net::call(*rpc, address, AskSessions(), 3s);
  const auto listed = co_await net::call(*rpc, address, net::ListConnections(), 3s).result();
  std::vector<ConnectedSession> out;
  for (const AskSessions::Session& session : reply.message.sessions) {
    out.push_back({session});
    if (!listed) continue;
    const auto found =
        std::ranges::find(listed->message.connections, session.address, &net::ConnectionInfo::address);
    if (found == listed->message.connections.end()) continue;
    out.back().tls = found->tls;
    out.back().release = shown_release(*found);
  }
  co_return out;
}

std::string rights_text(const meta::Rights& rights, const VolumeNames& names) {
  std::vector<std::string> volumes, out;
  for (const VolumeId volume : rights.volumes) {
    const auto name = names.find(volume);
    volumes.push_back(name == names.end() ? fmt::format("{} (deleted)", volume) : name->second);
  }
  out.push_back(volumes.empty() ? "all volumes" : fmt::format("{}", fmt::join(volumes, " ")));
  if (rights.read_only) out.emplace_back("read-only");
  if (!rights.squash_root) out.emplace_back("root");
  for (const auto& [from, to] : rights.uids)
    out.push_back(from == to ? fmt::format("uid {}", from) : fmt::format("uids {}-{}", from, to));
  return fmt::format("{}", fmt::join(out, ", "));
}

// Every shard refuses the session from then on, and gives its locks and leases to others.
runtime::Task<Result<void>> fence_everywhere(runtime::Env& env, cluster::Router& router, SessionId session) {
  std::vector<runtime::Task<Result<meta::Nothing>>> calls;
  for (u16 shard = 0; shard < router.shard_count(); ++shard)
    calls.push_back(router.call(ShardId{shard}, meta::FenceSession{session}));
  std::vector<Result<meta::Nothing>> done = co_await runtime::join_all(env.executor(), std::move(calls));
  for (const Result<meta::Nothing>& each : done)
    if (!each) co_return fail(each.error());
  co_return Result<void>();
}

runtime::Task<Result<meta::EnrolledClient>> find_enrolled(cluster::Router& router, std::string given) {
  const std::vector<meta::EnrolledClient> all = co_await list_enrolled(router);
  constexpr std::size_t kMaxNumbers = 10;
  std::vector<u64> named;
  for (const meta::EnrolledClient& client : all) {
    if (std::to_string(client.id) == given) co_return client;
    if (!client.revoked && enrolled_name(client) == given) named.push_back(client.id);
  }
  if (named.empty())
    co_return fail(Errc::not_found,
                   fmt::format("no client {} is enrolled: `claudefs client list` shows them", given));
  if (named.size() > 1)
    co_return fail(Errc::invalid_argument,
                   fmt::format("clients {}{} are all named {}: give the number of one",
                               fmt::join(std::span(named).first(std::min(named.size(), kMaxNumbers)), ", "),
                               named.size() > kMaxNumbers ? " and others" : "", given));
  co_return *std::ranges::find(all, named.front(), &meta::EnrolledClient::id);
}

// Nodes close a revoked client's connections as soon as they hear of it. Its sessions need not wait for that.
runtime::Task<Result<void>> fence_sessions_of(Cluster cluster, std::vector<u64> sorted_clients) {
  const auto sessions = co_await list_sessions(cluster);
  for (const auto& [id, session] : sessions)
    if (std::ranges::binary_search(sorted_clients, session.client))
      co_await fence_everywhere(cluster.env, cluster.router, id);
  co_return Result<void>();
}

}  // namespace

runtime::Task<Result<VolumeNames>> read_volume_names(cluster::Router& router) {
  VolumeNames out;
  const meta::ListVolumesReply all = co_await router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : all.whole()) out[volume.id] = volume.name;
  co_return out;
}

runtime::Task<std::map<SessionId, ConnectedSession>> list_sessions(Cluster cluster) {
  std::vector<runtime::Task<Result<std::vector<ConnectedSession>>>> requests;
  for (const cluster::NodeView& node : cluster.router.map().nodes)
    requests.push_back(ask_node_sessions(&cluster.rpc, node.address));
  const auto replies = co_await runtime::join_all(cluster.env.executor(), std::move(requests));
  std::map<SessionId, ConnectedSession> out;
  for (const Result<std::vector<ConnectedSession>>& reply : replies) {
    if (!reply) continue;
    for (const ConnectedSession& each : *reply) {
      const auto [at, fresh] = out.emplace(each.id, each);
      if (fresh) continue;
      ConnectedSession& known = at->second;
      known.read_leases += each.read_leases;
      known.write_leases += each.write_leases;
      known.silent_ms = std::min(known.silent_ms, each.silent_ms);
      if (each.tls) known.tls = *each.tls && known.tls.value_or(true);
      if (known.release.empty()) known.release = each.release;
    }
  }
  co_return out;
}

runtime::Task<std::vector<net::ConnectionInfo>> list_outdated_connections(
    Cluster cluster, std::map<SessionId, ConnectedSession> sessions) {
  std::vector<runtime::Task<Result<std::vector<net::ConnectionInfo>>>> requests;
  for (const cluster::NodeView& node : cluster.router.map().nodes)
    requests.push_back(ask_outdated_connections(&cluster.rpc, node));
  const auto replies = co_await runtime::join_all(cluster.env.executor(), std::move(requests));
  std::set<std::tuple<std::string, std::string, bool>> shown;
  for (const auto& [id, session] : sessions)
    shown.emplace(net::split_address(session.address).host, session.release, session.tls.value_or(true));
  std::vector<net::ConnectionInfo> out;
  for (const auto& reply : replies)
    for (const net::ConnectionInfo& peer : reply.value_or(std::vector<net::ConnectionInfo>()))
      if (shown.emplace(net::split_address(peer.address).host, shown_release(peer), peer.tls).second)
        out.push_back({peer.address, peer.tls, shown_release(peer)});
  co_return out;
}

std::string volume_of_session(SessionId session, const VolumeNames& names) {
  const auto name = names.find(meta::volume_of(session));
  return name == names.end() ? "-" : name->second;
}

nlohmann::json session_json(const ConnectedSession& session, const VolumeNames& names) {
  return {{"session", fmt::format("{:x}", session.id.value)},
          {"client", session.client},
          {"mount", session.about.name},
          {"from", session.address},
          {"volume", volume_of_session(session.id, names)},
          {"open_files", session.about.open_files},
          {"dirty_bytes", session.about.dirty_bytes},
          {"write_leases", session.write_leases},
          {"read_leases", session.read_leases},
          {"silent_ms", session.silent_ms},
          {"version", session.release},
          {"tls", session.tls ? nlohmann::json(*session.tls) : nlohmann::json()}};
}

runtime::Task<Result<void>> evict_session(Cluster cluster, std::string session) {
  const auto sessions = co_await list_sessions(cluster);
  char* end = nullptr;
  const SessionId id{std::strtoull(session.c_str(), &end, 16)};
  if (*end != '\0' || !sessions.contains(id))
    co_return fail(Errc::not_found,
                   fmt::format("there is no session {}: `claudefs client list` shows them", session));
  co_return co_await fence_everywhere(cluster.env, cluster.router, id).result();
}

runtime::Task<Result<meta::Rights>> resolve_rights(cluster::Router& router, std::string name,
                                                   RightsRequest request) {
  meta::Rights rights{.name = std::move(name), .read_only = request.read_only, .squash_root = !request.root};
  for (const std::string& range : request.uids) rights.uids.push_back(co_await meta::parse_uids(range));
  for (const std::string& volume : request.volumes)
    rights.volumes.push_back((co_await router.call(ShardId{0}, meta::FindVolume{volume})).id);
  // The name must survive the text form, and must not add rights to it.
  const meta::Rights parsed = co_await meta::parse_rights(meta::format_rights(rights));
  if (parsed.name != rights.name)
    co_return fail(Errc::invalid_argument, "a client's name has letters, digits, '.', '-' and '_'");
  co_return rights;
}

runtime::Task<Result<std::vector<meta::EnrolledClient>>> list_enrolled(cluster::Router& router) {
  std::vector<meta::EnrolledClient> out;
  for (bool end = false; !end;) {
    const meta::ListClients ask{out.empty() ? 0 : out.back().id};
    const auto page = co_await router.call(ShardId{0}, ask);
    end = page.end;
    out.insert(out.end(), page.clients.begin(), page.clients.end());
  }
  co_return out;
}

std::string enrolled_name(const meta::EnrolledClient& client) {
  return meta::parse_rights(client.rights).value_or(meta::Rights()).name;
}

std::string describe_rights(const meta::EnrolledClient& client, const VolumeNames& names) {
  if (client.revoked) return "nothing: revoked";
  const Result<meta::Rights> rights = meta::parse_rights(client.rights);
  return rights ? rights_text(*rights, names) : client.rights;
}

nlohmann::json enrolled_json(const meta::EnrolledClient& client, const VolumeNames& names) {
  const std::string name = enrolled_name(client);
  return {{"client", client.id},       {"name", name.empty() ? "?" : name},
          {"host", client.host},       {"since", client.since},
          {"revoked", client.revoked}, {"may_use", describe_rights(client, names)}};
}

runtime::Task<Result<meta::EnrolledClient>> revoke_client(Cluster cluster, std::string client) {
  meta::EnrolledClient found = co_await find_enrolled(cluster.router, std::move(client));
  co_await cluster.router.call(ShardId{0}, meta::RevokeClient{found.id});
  co_await fence_sessions_of(cluster, std::vector<u64>(1, found.id));
  found.revoked = true;
  co_return found;
}

runtime::Task<Result<std::vector<u64>>> revoke_clients_named(Cluster cluster, std::string name) {
  meta::RevokeClients op;
  for (const meta::EnrolledClient& client : co_await list_enrolled(cluster.router))
    if (!client.revoked && enrolled_name(client) == name) op.clients.push_back(client.id);
  const auto revoked = co_await cluster.router.call(ShardId{0}, op).result();
  if (!revoked && revoked.error().code != Errc::unsupported) co_return fail(revoked.error());
  if (!revoked)  // the leader runs an older release
    for (const u64 client : op.clients) co_await cluster.router.call(ShardId{0}, meta::RevokeClient{client});
  co_await fence_sessions_of(cluster, op.clients);
  co_return std::move(op.clients);
}

runtime::Task<Result<meta::EnrolledClient>> set_client_rights(cluster::Router& router, std::string client,
                                                              RightsRequest request) {
  meta::EnrolledClient found = co_await find_enrolled(router, std::move(client));
  if (found.revoked)
    co_return fail(Errc::invalid_argument,
                   fmt::format("client {} is revoked: enrol it with a new token", found.id));
  found.rights =
      meta::format_rights(co_await resolve_rights(router, enrolled_name(found), std::move(request)));
  const meta::SetClientRights op{found.id, found.rights};
  co_await router.call(ShardId{0}, op);
  co_return found;
}

}  // namespace claudefs::admin
