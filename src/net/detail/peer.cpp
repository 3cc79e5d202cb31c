#include "net/detail/peer.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/log.h"
#include "base/probe.h"

namespace claudefs::net::detail {

using runtime::Duration;
using runtime::Instant;
using runtime::Task;
using namespace std::chrono_literals;

namespace {
// A host that is down does not refuse but stays silent. Then it is better to try another host than to wait.
constexpr Duration kPatience = 1s;
// Long enough for one lost packet. To wait longer would delay calls to a host that has come back meanwhile.
constexpr Duration kDialLimit = 2s;

using Dialled = Result<std::unique_ptr<runtime::Stream>>;
Task<void> connect_into(runtime::Network& network, std::string address, runtime::Promised<Dialled>& made) {
  made.set(co_await network.connect(std::move(address)));
}
Task<Dialled> connect_within(runtime::Env& env, std::string address, Duration limit) {
  runtime::Promised<Dialled> made(env.executor());
  runtime::Scope scope(env.executor());  // when it is destroyed, it cancels what is still under way
  scope.spawn(connect_into(env.network(), address, made));
  std::optional<Dialled> done = co_await made.wait_until(env.now() + limit);
  if (!done)
    co_return fail(Errc::timed_out, "no answer; is the node running, and is the port open in the firewall?");
  co_return std::move(*done);
}
}  // namespace

Peer::Peer(std::shared_ptr<Context> context, std::string address, runtime::Scope* dials,
           runtime::Scope& handlers)
    : context_(std::move(context)),
      executor_(context_->env.executor()),
      address_(std::move(address)),
      dials_(dials),
      handlers_(&handlers),
      dialled_(executor_) {}

Task<Result<Reply>> Peer::call_until(std::shared_ptr<Peer> self, u16 method, Buffer body, Buffer payload,
                                     Instant deadline) {
  std::shared_ptr<Connection> connection = co_await self->connected(deadline);
  co_return co_await Connection::call_until(std::move(connection), method, std::move(body),
                                            std::move(payload), deadline);
}

Task<Result<void>> Peer::send_until(std::shared_ptr<Peer> self, u16 method, Buffer body, Instant deadline) {
  std::shared_ptr<Connection> connection = co_await self->connected(deadline);
  co_return co_await Connection::send_until(std::move(connection), method, std::move(body), deadline)
      .result();
}

Task<Result<std::shared_ptr<Connection>>> Peer::connected(Instant deadline) {
  if (is_open()) co_return connection_;
  if (dials_ == nullptr) co_return fail(Errc::cancelled, "this process is shutting down");
  if (!dialling_) {
    if (executor_.now() < retry_at_) co_return fail(last_error_);
    start_dial();
  }
  const Instant patience = std::min(deadline, dial_began_ + kPatience);
  while (dialling_) {
    if (!co_await dialled_.wait_until(patience) && dialling_)
      co_return fail(Errc::unavailable, fmt::format("{}: no connection yet", address_));
  }
  if (is_open()) co_return connection_;
  co_return fail(last_error_);
}

void Peer::start_dial() {
  if (connection_ && connection_->is_open()) connection_->close(connection_->check_welcome().error());
  dialling_ = true;
  dial_began_ = executor_.now();
  dials_->spawn(dial(shared_from_this()));
}

std::shared_ptr<Connection> Peer::bulk_connection(std::size_t max) {
  if (!connection_->peer_knows_bulk()) return connection_;
  std::shared_ptr<Connection> best;
  std::shared_ptr<Peer> closed;
  ++next_bulk_;  // equally busy ones take turns, which spreads the load over the reactors
  for (std::size_t i = 0; i < bulk_.size(); ++i) {
    const std::shared_ptr<Peer>& each = bulk_[(next_bulk_ + i) % bulk_.size()];
    if (!each->is_open())
      closed = each;
    else if (!best || each->connection_->calls_in_flight() < best->calls_in_flight())
      best = each->connection_;
  }
  if (best && best->calls_in_flight() == 0) return best;
  if (!closed && bulk_.size() < max) {
    closed = bulk_.emplace_back(std::make_shared<Peer>(context_, address_, dials_, *handlers_));
    closed->is_bulk_ = true;
    closed->expected_ = expected_;
  }
  if (closed && !closed->dialling_ && executor_.now() >= closed->retry_at_) closed->start_dial();
  return best ? best : connection_;
}

void Peer::disconnect(const Error& why) {
  if (is_open()) connection_->close(why);
  for (const std::shared_ptr<Peer>& each : bulk_) each->disconnect(why);
}

Task<void> Peer::dial(std::shared_ptr<Peer> self) {
  Result<std::shared_ptr<Connection>> done = co_await dial_once(self);
  self->dialling_ = false;
  if (done) {
    // Hold this connection and not the peer's current one: the peer may have connected again before this one
    // has ended.
    const std::shared_ptr<Connection> connection = std::move(*done);
    self->backoff_.reset();
    // For callers that wake only after it has closed again.
    self->last_error_ = {Errc::unavailable, self->address_ + ": the new connection has ended"};
    self->dialled_.notify_all();
    co_await connection->ended();
    if (self->is_bulk_) co_return;
    // Idle ones would notice only by a timeout that the peer has restarted.
    for (const std::shared_ptr<Peer>& each : self->bulk_) each->disconnect(connection->closed_why());
    log::info("net", "connection ended",
              {log::kv("address", self->address_), log::kv("error", connection->closed_why().to_string())});
    co_return;
  }
  ++self->context_->stats.dials_failed;
  // Callers need not know how an attempt failed, unless it was refused: that will not pass by itself.
  Error& error = done.error();
  const bool refused = error.code == Errc::wrong_cluster || error.code == Errc::wrong_version ||
                       error.code == Errc::access_denied || error.code == Errc::invalid_argument;
  const std::string text = fmt::format("{}: {}", self->address_, error.text);
  // Callers try other nodes then, so only the log tells of it.
  if (error.code == Errc::wrong_node && text != self->last_error_.text)
    log::warn("net", "the wrong node answers", {log::kv("error", text)});
  self->last_error_ = {refused ? error.code : Errc::unavailable, text};
  self->retry_at_ = self->executor_.now() + self->backoff_.next();
  log::debug("net", "dial failed", {log::kv("address", self->address_), log::kv("error", error.to_string())});
  self->dialled_.notify_all();
}

Task<Result<std::shared_ptr<Connection>>> Peer::dial_once(std::shared_ptr<Peer> self) {
  const Context& context = *self->context_;
  Result<std::shared_ptr<Connection>> made = co_await dial_with(self, context.speaks_tls()).result();
  // A release that does not know TLS hangs up.
  if (made || made.error().code != Errc::unsupported || !context.speaks_plain()) co_return made;
  CFS_PROBE(net_without_tls, "a peer does not know TLS, and is spoken to without");
  co_return co_await dial_with(self, false).result();
}

Task<Result<std::shared_ptr<Connection>>> Peer::dial_with(std::shared_ptr<Peer> self, bool tls) {
  std::unique_ptr<runtime::Stream> stream =
      co_await connect_within(self->context_->env, self->address_, kDialLimit);
  if (self->dials_ == nullptr) co_return fail(Errc::cancelled, "this process is shutting down");
  auto connection =
      std::make_shared<Connection>(self->context_, std::move(stream), Side::client, *self->handlers_);
  self->connection_ = connection;  // so that stop() finds it; it is not open until the hello is done
  co_await connection->open({.expected = self->expected_, .tls = tls, .bulk = self->is_bulk_});
  co_return connection;
}

Task<Result<std::unique_ptr<runtime::Stream>>> Peer::dial_stream(std::shared_ptr<Peer> self) {
  const Connection::Dialled how{.expected = self->connection_->peer(), .tls = self->connection_->info().tls};
  std::unique_ptr<runtime::Stream> stream =
      co_await connect_within(self->context_->env, self->address_, kDialLimit);
  if (self->dials_ == nullptr) co_return fail(Errc::cancelled, "this process is shutting down");
  Connection connection(self->context_, std::move(stream), Side::client, *self->handlers_);
  co_return co_await connection.open_stream(how).result();
}

void Peer::expect(NodeId node) {
  expected_ = node;
  for (const std::shared_ptr<Peer>& each : bulk_) each->expect(node);
  if (is_open() && connection_->peer() != node)
    connection_->close(not_the_one(address_, connection_->peer(), node));
}

void Peer::stop(bool forget) {
  for (const std::shared_ptr<Peer>& each : bulk_) each->stop(forget);
  dials_ = nullptr;
  dialling_ = false;
  last_error_ = {Errc::cancelled, "this process is shutting down"};
  if (connection_ && forget) connection_->abandon();
  if (connection_) connection_->close({Errc::connection_lost, "this process is shutting down"});
  dialled_.notify_all();
}

}  // namespace claudefs::net::detail
