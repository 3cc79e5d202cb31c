#include "net/detail/fabric_dialer.h"

#include "base/log.h"
#include "runtime/backoff.h"
#include "runtime/deadline.h"
#include "runtime/trace.h"

namespace claudefs::net::detail {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kFabricDialTimeout = 10s;
constexpr runtime::Duration kMinFabricBackoff = 1s;
constexpr runtime::Duration kMaxFabricBackoff = 60s;
constexpr runtime::Jitter kFabricJitter{.low = 75, .high = 100};
constexpr runtime::Duration kStableFabricLink = 10s;
constexpr u64 kFabricProbeBytes = 16_KiB;  // several packets, which shows a wrong MTU

struct FabricDialer::Path {
  std::shared_ptr<Connection> connection;
  runtime::Condition demand;
  std::shared_ptr<FabricSession> session;
};

std::shared_ptr<FabricSession> FabricDialer::session(const std::shared_ptr<Connection>& connection) {
  const auto at = paths_.find(connection.get());
  if (at == paths_.end()) {
    scope_.spawn(follow(connection));
    return nullptr;
  }
  Path& path = *at->second;
  if (path.session && path.session->takes_calls()) return path.session;
  path.demand.notify_one();
  return nullptr;
}

// Older releases refuse it, which changes nothing.
static Task<void> send_unused_paths(std::shared_ptr<Connection> connection, runtime::UnusedPaths paths) {
  const ReportUnusedPaths message{std::move(paths)};
  (void)co_await connection->call(ReportUnusedPaths::kMethod, wire::encode(message), Buffer(),
                                  kFabricDialTimeout);
}

void FabricDialer::report_unused_paths(const std::shared_ptr<Connection>& connection) {
  if (transport_.unused.any() && reported_.insert(connection.get()).second)
    scope_.spawn(report_once(connection));
}

Task<void> FabricDialer::report_once(std::shared_ptr<Connection> connection) {
  const runtime::Span untraced("", nullptr);
  co_await send_unused_paths(connection, transport_.unused);
  co_await connection->ended();
  reported_.erase(connection.get());
}

// A fabric does not report that an idle peer has restarted or vanished. The connection does.
Task<void> FabricDialer::follow(std::shared_ptr<Connection> connection) {
  const runtime::Span untraced("", nullptr);
  Path path{connection, runtime::Condition(env_.executor()), nullptr};
  paths_[connection.get()] = &path;
  runtime::Scope scope(env_.executor());
  scope.spawn(maintain(&path));
  co_await connection->ended();
  paths_.erase(connection.get());
}

Task<void> FabricDialer::maintain(Path* path) {
  const std::string peer = path->connection->peer_address();
  std::string warned;  // the last logged cause
  for (runtime::Backoff backoff(kMinFabricBackoff, kMaxFabricBackoff);;) {
    auto session = co_await dial(path->connection);
    CloseFabric report;
    if (session) {
      log::info("rdma", "using RDMA", {log::kv("peer", peer)});
      warned.clear();
      const runtime::Instant opened = env_.now();
      const runtime::Transport::CountedLink counted(transport_);
      path->session = std::move(*session);
      co_await path->session->link().closed();
      report.cause = std::exchange(path->session, nullptr)->link().reason();
      if (env_.now() - opened > kStableFabricLink) backoff.reset();
    } else if (session.error().code == Errc::unsupported) {  // until the peer restarts
      if (transport_.options.mode == "rdma")
        log::warn("rdma", "the peer offers no RDMA, using TCP: " + session.error().text,
                  {log::kv("peer", peer)});
      runtime::UnusedPaths unused = transport_.unused;
      unused.rdma = "a node offers none: " + session.error().text;
      if (unused.any()) co_await send_unused_paths(path->connection, std::move(unused));
      co_return;
    } else {
      report.cause = session.error().code == Errc::timed_out ? "connecting timed out" : session.error().text;
    }
    (void)co_await path->connection->call(CloseFabric::kMethod, wire::encode(report), Buffer(),
                                          kFabricDialTimeout);
    if (!path->connection->is_open()) co_return;  // the peer failed, and not the fabric
    transport_.note_failure(env_.now(), peer + ": " + report.cause);
    if (std::exchange(warned, report.cause) != report.cause)
      log::warn("rdma", "RDMA failed, using TCP for now: " + report.cause, {log::kv("peer", peer)});
    co_await env_.executor().sleep(backoff.next(env_.random(), kFabricJitter));
    co_await path->demand.wait();
  }
}

Task<Result<std::shared_ptr<FabricSession>>> FabricDialer::dial(std::shared_ptr<Connection> connection) {
  const OpenFabric request{transport_.options.provider, transport_.options.encrypt};
  const Reply reply =
      co_await connection->call(OpenFabric::kMethod, wire::encode(request), Buffer(), kFabricDialTimeout);
  OpenFabric::Reply terms = co_await wire::decode<OpenFabric::Reply>(reply.body);
  terms.encrypt |= request.encrypt;
  const auto link = co_await runtime::with_deadline(env_.executor(), env_.now() + kFabricDialTimeout,
                                                    fabric_->connect(terms.address, terms.token));
  auto session = std::make_shared<FabricSession>(env_, std::move(connection), link, std::move(terms));
  // A fabric may connect and yet lose transfers. Real calls must not wait to find that out.
  co_await session->call(FabricCall::kProbe, Buffer::adopt(link->own_address()),
                         Buffer::zeros(kFabricProbeBytes), kFabricProbeBytes, kFabricDialTimeout);
  if (link->is_closed()) co_return fail(Errc::unavailable, link->reason());
  co_return session;
}

}  // namespace claudefs::net::detail
