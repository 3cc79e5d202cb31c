#include "qos/detail/connections.h"

#include "data/messages.h"
#include "meta/lease_operations.h"
#include "meta/rights.h"
#include "meta/session_volume.h"
#include "meta/steps.h"
#include "qos/messages.h"

namespace claudefs::qos {
using namespace std::chrono_literals;
namespace {

// Short enough that full write buffers still drain within a recall, and that no reader gives up on this node.
constexpr runtime::Duration kMaxHold = 150ms;
constexpr runtime::Duration kClientMemory = 60s;
constexpr u32 kMaxReadCost = 4 << 20;

constexpr std::array kCountedKinds = {
    meta::Lookup::kKind,        meta::ReadDirectory::kKind, meta::Create::kKind,
    meta::MakeDirectory::kKind, meta::Unlink::kKind,        meta::RemoveDirectory::kKind,
    meta::Rename::kKind,        meta::Link::kKind,          meta::SetAttributes::kKind};

u64 write_cost(const net::Request& request) { return request.payload.size(); }

template <class Read>
u64 read_cost(const net::Request& request) {
  return std::min(wire::decode<Read>(request.body).value_or(Read()).length, kMaxReadCost);
}

u64 metadata_cost(const net::Request& request) {
  const auto message = wire::decode<cluster::ShardRequest>(request.body).value_or(cluster::ShardRequest());
  if (message.kind != meta::ApplySteps::kKind) return std::ranges::count(kCountedKinds, message.kind) != 0;
  return wire::decode<meta::ApplySteps>(message.body).value_or(meta::ApplySteps()).steps.size();
}

struct Metered {
  u16 method;
  Resource resource;
  u64 (*cost)(const net::Request&);
};
constexpr Metered kMetered[] = {{data::JournalAppend::kMethod, Resource::write, write_cost},
                                {data::ShardWrite::kMethod, Resource::write, write_cost},
                                {data::JournalRead::kMethod, Resource::read, read_cost<data::JournalRead>},
                                {data::ShardRead::kMethod, Resource::read, read_cost<data::ShardRead>},
                                {data::StoredRead::kMethod, Resource::read, read_cost<data::StoredRead>},
                                {cluster::ShardRequest::kMethod, Resource::ops, metadata_cost}};

runtime::Task<Result<net::Reply>> hold_request(std::shared_ptr<Gate> gate, Metered metered,
                                               runtime::Instant deadline,
                                               const net::MethodTable::Handler* next, net::Request request) {
  co_await gate->admit(metered.resource, metered.cost(request), deadline);
  co_return co_await (*next)(std::move(request)).result();
}

}  // namespace

void Connections::intercept_requests(net::MethodTable& methods) {
  for (const Metered& metered : kMetered)
    methods.intercept(
        metered.method, [this, &metered](const net::MethodTable::Handler& next, net::Request request) {
          const auto found = connections_.find(request.channel);
          if (found == connections_.end() || !found->second.proxy) return next(std::move(request));
          return hold_request(found->second.proxy, metered, env_.now() + kMaxHold, &next, std::move(request));
        });
}

void Connections::note_keep_alive(const net::Request& request, u64 version) {
  const Result<meta::KeepAlive> message = wire::decode<meta::KeepAlive>(request.body);
  if (!message || message->session == SessionId{} || request.peer != NodeId{}) return;
  std::string name = message->about.name.substr(0, message->about.name.find(':'));
  if (!request.from->knows_secret()) {
    const Result<meta::Rights> rights = meta::parse_rights(request.from->rights);
    // Otherwise it could spend another volume's credit.
    if (!rights || !rights->may_mount(meta::volume_of(message->session))) return;
    name = rights->name;
  }
  clients_.try_emplace(message->session, Client{std::move(name), {}}).first->second.heard = env_.now();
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
  Connection& connection = connections_[channel];
  if (reply) co_return connection.proxy.reset();
  if (reply.error().code != Errc::unsupported) connection.version = 0;  // again at its next keep-alive
  if (!connection.proxy) connection.proxy = std::make_shared<Gate>(env_, router_);
  connection.proxy->announce(version, session);
}

std::optional<std::string> Connections::client_of(SessionId session) const {
  const auto found = clients_.find(session);
  return found == clients_.end() ? std::nullopt : std::optional(found->second.name);
}

void Connections::forget_closed() {
  std::erase_if(connections_, [](const auto& entry) { return entry.first.expired(); });
  std::erase_if(clients_,
                [this](const auto& entry) { return env_.now() - entry.second.heard > kClientMemory; });
}

}  // namespace claudefs::qos
