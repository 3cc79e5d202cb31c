#include "node/node_wide_calls.h"

#include "cluster/shard_call.h"
#include "meta/lease_operations.h"
#include "meta/node_usage.h"
#include "meta/session_replies.h"
#include "meta/shared_sessions.h"
#include "qos/messages.h"
#include "runtime/deadline.h"
#include "site/service.h"

namespace claudefs::node {
namespace {

using runtime::Task;
// Less than a client waits. The partitions of a blocked reactor must not cost the others their leases.
constexpr runtime::Duration kKeepAliveWithin = std::chrono::seconds(1);
// A reactor that is blocked for so long makes its node count as down.
constexpr std::chrono::seconds kReactorAnswersWithin(3);

using JoinReplies = Result<Buffer> (*)(const std::vector<Buffer>&);

struct ShardRequestHead {
  ShardId shard{};
  static auto fields(auto& self) { return field_list(self.shard); }
};

Result<Buffer> first_reply(const std::vector<Buffer>& replies) { return replies.front(); }

// A late reactor's part of a keep-alive's reply is empty, so the leases of its shards are not renewed.
Task<Result<net::Reply>> ask_reactor(NodeReactor* main, unsigned index, net::Request request) {
  const bool is_keep_alive = request.method == meta::KeepAlive::kMethod;
  Task<Result<net::Reply>> call = main->dispatcher->forward(index, std::move(request));
  const runtime::Instant deadline =
      main->env.now() + (is_keep_alive ? kKeepAliveWithin : kReactorAnswersWithin);
  Result<net::Reply> reply =
      co_await runtime::with_deadline(main->env.executor(), deadline, std::move(call)).result();
  if (reply || reply.error().code != Errc::timed_out) co_return reply;
  if (is_keep_alive) co_return net::Reply();
  co_return fail(Errc::timed_out, fmt::format("reactor {} of the node is blocked: it has not answered within "
                                              "{} s; check the node's disks, or restart it",
                                              index, kReactorAnswersWithin.count()));
}

Task<Result<net::Reply>> gather_replies(NodeReactor* main, unsigned reactors, JoinReplies join,
                                        const net::MethodTable::Handler* own, net::Request request) {
  std::vector<Task<Result<net::Reply>>> calls;
  calls.push_back((*own)(request));
  for (unsigned index = 1; index < reactors; ++index) calls.push_back(ask_reactor(main, index, request));
  std::vector<Result<net::Reply>> replies =
      co_await runtime::join_all(main->env.executor(), std::move(calls));
  std::vector<Buffer> bodies;
  for (Result<net::Reply>& reply : replies) {
    if (!reply) co_return fail(std::move(reply.error()));
    bodies.push_back(std::move(reply->body));
  }
  Buffer joined = co_await join(bodies);
  co_return net::Reply{std::move(joined), {}};
}

void gather_method(NodeReactor& main, unsigned reactors, u16 method, JoinReplies join) {
  if (reactors == 1) return;
  main.methods.intercept(method,
                         [&main, reactors, join](const net::MethodTable::Handler& own, net::Request request) {
                           return gather_replies(&main, reactors, join, &own, std::move(request));
                         });
}

}  // namespace

void route_shard_requests(NodeReactor& reactor) {
  if (runtime::reactors_of(reactor.env).count() == 1) return;
  reactor.dispatcher->route(cluster::ShardRequest::kMethod,
                            [](const net::Request& request) -> std::optional<net::Partition> {
                              const auto head = wire::decode<ShardRequestHead>(request.body);
                              return head ? std::optional(net::partition_of(head->shard)) : std::nullopt;
                            });
}

void gather_node_wide_calls(NodeReactor& main, meta::ShardService& shards) {
  const unsigned all = runtime::reactors_of(main.env).count();
  unsigned with_partitions = 1;
  while (with_partitions < all && net::runs_partitions(with_partitions, all)) ++with_partitions;
  meta::answer_keep_alives_for_all(shards, std::bind_front(ask_reactor, &main));
  gather_method(main, with_partitions, meta::AskSessions::kMethod, meta::join_session_lists);
  gather_method(main, with_partitions, meta::NodeUsage::kMethod, meta::join_node_usage);
  gather_method(main, with_partitions, site::kQueueEndsMethod, site::join_queue_ends);
  gather_method(main, all, qos::AnnounceRules::kMethod, first_reply);
}

}  // namespace claudefs::node
