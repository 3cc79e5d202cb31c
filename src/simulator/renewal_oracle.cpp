#include "simulator/renewal_oracle.h"

#include <fmt/format.h>

#include "meta/shared_sessions.h"
#include "simulator/cluster.h"

namespace claudefs::simulator {

void RenewalOracle::watch(Server& server, net::MethodTable& methods) {
  methods.intercept(meta::KeepAlive::kMethod,
                    [this, &server](const net::MethodTable::Handler& next, net::Request request) {
                      return observe(&server, &next, std::move(request));
                    });
}

// A renewal must have been right at some moment between request and reply. So only immediate replies are
// judged, which all are that needed no other reactor and no quorum.
runtime::Task<Result<net::Reply>> RenewalOracle::observe(Server* server,
                                                         const net::MethodTable::Handler* next,
                                                         net::Request request) {
  sim::World& world = cluster_.world();
  const runtime::Instant arrived = world.now();
  const Buffer asked = request.body;
  net::Reply reply = co_await (*next)(std::move(request));
  if (world.now() != arrived) co_return reply;
  auto renewed = wire::decode<meta::KeepAliveReply>(reply.body).value().shards;
  if (renewed.empty()) co_return reply;
  const SessionId session = wire::decode<meta::KeepAlive>(asked).value().session;
  // Outside of any reactor, all shards may be read.
  world.after(runtime::Duration(0), [this, server, session, renewed = std::move(renewed)] {
    for (const meta::KeepAliveReply::Shard& each : renewed) judge(*server, session, each);
  });
  co_return reply;
}

void RenewalOracle::judge(Server& server, SessionId session, const meta::KeepAliveReply::Shard& renewed) {
  constexpr std::size_t kMaxViolations = 10;
  const meta::ShardMachine* const machine = cluster_.machine(server, renewed.shard);
  if (machine == nullptr || violations_.size() >= kMaxViolations) return;
  ++judged_;
  const auto complain = [&](const std::string& why) {
    violations_.push_back(
        fmt::format("server {} renews the leases of session {} in shard {}, term {}, but {}",
                    server.number + 1, session, renewed.shard, renewed.term, why));
  };
  if (meta::has_fenced(*machine, session)) complain("the session is fenced");
  for (const NodeId member : server.node->raft().status(renewed.shard).members) {
    if (member.value > cluster_.servers().size()) continue;
    const Server& other = *cluster_.servers()[member.value - 1];
    if (!other.serves() || !other.leads(renewed.shard)) continue;
    if (const Term term = other.node->raft().status(renewed.shard).term; term > renewed.term)
      complain(fmt::format("server {} leads in term {}", member, term));
  }
}

}  // namespace claudefs::simulator
