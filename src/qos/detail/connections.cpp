#include "qos/detail/connections.h"

#include "meta/lease_operations.h"
#include "meta/rights.h"
#include "meta/session_volume.h"
#include "qos/messages.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
namespace {

constexpr runtime::Duration kClientMemory = 60s;

Payer session_payer(SessionId session) {
  const VolumeId volume = meta::volume_of(session);
  return {volume == VolumeId{} ? meta::kDefaultVolume : volume, "", session};
}

}  // namespace

std::optional<Payer> Connections::payer_of(const net::Request& request, SessionId named) const {
  const auto connection = connections_.find(request.channel);
  const SessionId session =
      named == SessionId{} && connection != connections_.end() ? connection->second.session : named;
  if (request.from->knows_secret())
    return session == SessionId{} ? std::nullopt : std::optional(session_payer(session));
  meta::Rights rights = meta::parse_rights(request.from->rights).value_or(meta::Rights());
  // It must not spend the credit of a volume that it has no right to.
  const VolumeId volume = session_payer(session).volume;
  return Payer{rights.may_mount(volume) ? volume : rights.volumes.front(), std::move(rights.name), {}};
}

void Connections::note_keep_alive(const net::Request& request, u64 version) {
  const Result<meta::KeepAlive> message = wire::decode<meta::KeepAlive>(request.body);
  if (!message || message->session == SessionId{} || is_from_node(request)) return;
  const std::optional<Payer> payer = payer_of(request, message->session);
  if (!payer || payer->volume != session_payer(message->session).volume) return;
  const std::string& about = message->about.name;
  std::string name = request.from->knows_secret() ? about.substr(0, about.find(':')) : payer->enrolled;
  clients_.try_emplace(message->session, Client{*payer, std::move(name), {}}).first->second.heard =
      env_.now();
  Connection& connection = connections_[request.channel];
  if (connection.session == message->session && connection.version == version) return;
  connection.session = message->session;
  connection.version = version;
  scope_.spawn(announce(request.channel, version, message->session));
}

runtime::Task<void> Connections::announce(std::weak_ptr<net::Channel> channel, u64 version,
                                          SessionId session) {
  const std::shared_ptr<net::Channel> open = channel.lock();
  if (open == nullptr) co_return;
  const AnnounceRules message{version, session};
  const auto reply = co_await open->call(AnnounceRules::kMethod, wire::encode(message), Buffer(), 2s);
  if (!reply) connections_[channel].version = 0;  // again at its next keep-alive
}

Connections::Client Connections::client_of(SessionId session) const {
  const auto found = clients_.find(session);
  return found == clients_.end() ? Client{session_payer(session), {}, {}} : found->second;
}

void Connections::forget_closed() {
  std::erase_if(connections_, [](const auto& entry) { return entry.first.expired(); });
  std::erase_if(clients_,
                [this](const auto& entry) { return env_.now() - entry.second.heard > kClientMemory; });
}

}  // namespace claudefs::qos
