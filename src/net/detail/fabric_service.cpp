#include "net/detail/fabric_service.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/log.h"
#include "net/detail/fabric_seal.h"
#include "runtime/deadline.h"

namespace claudefs::net::detail {

using runtime::Task;

constexpr runtime::Duration kMaxTransferTime = std::chrono::seconds(3);
constexpr std::size_t kMaxCauseLength = 200;

static std::string peer_host(const Connection& connection) {
  const std::string address = connection.peer_address();
  return address.substr(0, address.rfind(':'));
}

// A peer's text reaches an operator's terminal.
static std::string printable_cause(const std::string& text) {
  std::string out = text.substr(0, kMaxCauseLength);
  std::ranges::replace_if(out, [](char c) { return c < ' ' || c > '~'; }, '?');
  return out;
}

FabricService::FabricService(Context& context, const std::string& address)
    : env_(context.env), dispatcher_(*context.dispatcher) {
  MethodTable& table = context.transport_methods;
  table.on<OpenFabric>(std::bind_front(&FabricService::open, this), Subject::Kind::client);
  table.on<FabricCall>(std::bind_front(&FabricService::serve, this), Subject::Kind::client);
  table.on<CloseFabric>(std::bind_front(&FabricService::close, this), Subject::Kind::client);
  table.on<ReportUnusedPaths>(std::bind_front(&FabricService::report, this), Subject::Kind::client);
  // With a wildcard, only a connection tells which device to use.
  const bool wildcard = address.starts_with("0.0.0.0:") || address.starts_with("[::]:");
  if (fabric_ && !address.empty() && (!wildcard || !hosts_.empty())) (void)next_listener(address);
}

// The configured interfaces take turns, and one that is down is skipped.
Result<runtime::FabricListener*> FabricService::next_listener(const std::string& called) {
  if (hosts_.empty()) return listener_for(called);
  for (std::size_t tried = 1;; ++tried) {
    const std::string& host = hosts_[turn_++ % hosts_.size()];
    auto listener = listener_for(host.contains(':') ? "[" + host + "]:0" : host + ":0");
    if (listener || tried == hosts_.size()) return listener;
  }
}

Result<runtime::FabricListener*> FabricService::listener_for(const std::string& address) {
  if (const auto at = listeners_.find(address); at != listeners_.end()) return at->second.get();
  auto listener = fabric_->listen(address);
  const std::lock_guard lock(transport_.lock);
  if (!listener) {
    if (!transport_.has_listened && std::exchange(transport_.why_off, listener.error().text).empty())
      log::warn("rdma", "RDMA is off, using TCP: " + transport_.why_off);
    return fail(listener.error());
  }
  transport_.why_off.clear();
  transport_.has_listened = true;
  log::info("rdma", "listening", {log::kv("address", (*listener)->address())});
  return (listeners_[address] = std::move(*listener)).get();
}

std::shared_ptr<FabricService::Caller> FabricService::caller_of(const Request& request) const {
  const auto at = callers_.find(request.channel.lock().get());
  return at == callers_.end() ? nullptr : at->second;
}

void FabricService::forget(const Channel& connection) {
  close_link(connection);
  const std::lock_guard lock(transport_.lock);
  transport_.client_reports.erase(&connection);
}

void FabricService::close_link(const Channel& connection) {
  const auto entry = callers_.extract(&connection);
  if (!entry) return;
  Caller& caller = *entry.mapped();
  caller.failure = "the server has closed the link";  // what fails from now on is not the fabric's fault
  caller.link->close(caller.failure);
}

std::string FabricService::fail_link(Caller& caller, const Error& error) {
  if (!caller.failure.empty()) return caller.failure;
  caller.failure = error.code == Errc::timed_out ? "a transfer timed out" : error.text;
  transport_.note_failure(env_.now(), caller.name + ": " + caller.failure);
  if (caller.counted)  // not for each failed retry
    log::warn("rdma", "RDMA failed, using TCP for now: " + caller.failure, {log::kv("peer", caller.name)});
  caller.counted.reset();
  caller.link->close(caller.failure);
  return caller.failure;
}

FabricService::Answer<OpenFabric> FabricService::open(OpenFabric message, Request request) {
  if (!fabric_) co_return fail(Errc::unsupported, transport_.why_off);  // which never changes then
  if (message.provider != transport_.options.provider)
    co_return fail(Errc::unsupported, "its --rdma-provider is " + transport_.options.provider);
  const auto connection = std::dynamic_pointer_cast<Connection>(request.channel.lock());
  if (!connection) co_return fail(Errc::unsupported, "RDMA needs a connection");
  runtime::FabricListener* const listener = co_await next_listener(connection->terms().local_address);
  close_link(*connection);
  u64 token = 0;
  env_.random().fill_secret(std::as_writable_bytes(std::span(&token, 1)));
  Result<std::shared_ptr<runtime::FabricLink>> link = listener->expect(token);
  if (!link) {
    transport_.note_failure(env_.now(), "all peers: " + link.error().text);
    co_return fail(link.error());
  }
  Caller& caller = *(callers_[connection.get()] = std::make_shared<Caller>());
  caller.name =
      request.peer == NodeId{} ? "client " + peer_host(*connection) : fmt::format("node {}", request.peer);
  caller.address = connection->peer_address();
  caller.token = token;
  caller.link = std::move(*link);
  caller.encrypt = message.encrypt || transport_.options.encrypt;
  co_return TypedReply<OpenFabric::Reply>{{listener->address(), caller.token, caller.encrypt}, {}};
}

FabricService::Answer<CloseFabric> FabricService::close(CloseFabric message, Request request) {
  if (const auto caller = caller_of(request)) {
    const std::string cause = printable_cause(message.cause);
    // Either end may have seen only that the other one closed.
    if (fail_link(*caller, {Errc::unavailable, cause}) != cause) {
      const std::lock_guard lock(transport_.lock);
      transport_.last_failure = fmt::format("{}: {} (there: {})", caller->name, caller->failure, cause);
    }
    close_link(*request.channel.lock());
  }
  co_return TypedReply<Empty>();
}

FabricService::Answer<ReportUnusedPaths> FabricService::report(ReportUnusedPaths message, Request request) {
  const runtime::UnusedPaths& paths = message.paths;
  std::vector<std::string> unused;
  const std::lock_guard lock(transport_.lock);
  // Many Ethernet cards have an RDMA device that nobody means to use.
  if (!paths.rdma.empty() && (paths.rdma_requested || (fabric_ && transport_.why_off.empty())))
    unused.push_back("RDMA: " + printable_cause(paths.rdma));
  if (!paths.kernel_tls.empty()) unused.push_back("kernel TLS: " + printable_cause(paths.kernel_tls));
  const std::shared_ptr<Channel> channel = request.channel.lock();
  const auto* const connection = dynamic_cast<const Connection*>(channel.get());
  if (unused.empty() || connection == nullptr || !connection->is_open()) co_return TypedReply<Empty>();
  transport_.client_reports[channel.get()] =
      fmt::format("{} on {} does not use {}", printable_cause(paths.process), peer_host(*connection),
                  fmt::join(unused, "; nor "));
  co_return TypedReply<Empty>();
}

// Leaves half of the call's time for TCP.
runtime::Instant FabricService::transfer_deadline(runtime::Instant of_call) {
  return env_.now() + std::min(kMaxTransferTime, (of_call - env_.now()) / 2);
}

Task<Result<Buffer>> FabricService::pull(Caller* caller, const FabricCall* message,
                                         runtime::Instant deadline) {
  if (message->method == FabricCall::kProbe && !message->body.empty())
    co_await caller->link->set_peer(std::string(message->body.text()), caller->address);
  if (message->source.length == 0) co_return Buffer();
  Buffer bytes = co_await runtime::with_deadline(env_.executor(), transfer_deadline(deadline),
                                                 caller->link->read(message->source));
  bytes = co_await open_transfer(&env_, bytes, message->seal, caller->encrypt);
  transport_.received_bytes += bytes.size();
  if (!caller->counted && caller->failure.empty()) caller->counted.emplace(transport_);
  co_return bytes;
}

Task<Result<TransferSeal>> FabricService::push(Caller* caller, Buffer bytes, runtime::RemoteBuffer sink,
                                               runtime::Instant deadline) {
  const SealedTransfer sealed = co_await seal_transfer(&env_, std::move(bytes), caller->encrypt);
  co_await runtime::with_deadline(env_.executor(), transfer_deadline(deadline),
                                  caller->link->write(sealed.bytes, sink));
  transport_.sent_bytes += sealed.bytes.size();
  co_return sealed.seal;
}

FabricService::Answer<FabricCall> FabricService::serve(FabricCall message, Request request) {
  const bool is_probe = message.method == FabricCall::kProbe;
  request.method = message.method;
  request.body = message.body;
  if (!is_probe) co_await check_callable(dispatcher_.row_for(request), request);
  if (message.source.length > kMaxFabricBytes)
    co_return fail(Errc::too_big, "the payload is too big for RDMA");

  TypedReply<FabricCall::Reply> out;
  FabricCall::Reply& reply = out.message;
  const std::shared_ptr<Caller> caller = caller_of(request);
  if (!caller || caller->token != message.token) {
    reply.fabric_error = "the server has closed the link";
    co_return out;
  }
  const runtime::Instant deadline = request.deadline;
  Result<Buffer> payload = co_await pull(caller.get(), &message, deadline).result();
  if (!payload) {
    reply.fabric_error = fail_link(*caller, payload.error());
    co_return out;
  }

  request.payload = *payload;
  Result<Reply> answer = Reply{{}, *payload};
  if (!is_probe) answer = co_await dispatcher_.deliver(dispatcher_.index(), std::move(request)).result();
  reply.handled = true;
  if (!answer) {
    reply.code = answer.error().code;
    reply.error = answer.error().text;
    co_return out;
  }

  reply.body = answer->body;
  out.payload = answer->payload;
  if (out.payload.empty() || out.payload.size() > message.sink.length) co_return out;
  if (const auto seal = co_await push(caller.get(), out.payload, message.sink, deadline).result()) {
    reply.seal = *seal;
    reply.written = static_cast<u32>(std::exchange(out.payload, {}).size());
  } else {
    reply.fabric_error = fail_link(*caller, seal.error());
  }
  co_return out;
}

}  // namespace claudefs::net::detail
