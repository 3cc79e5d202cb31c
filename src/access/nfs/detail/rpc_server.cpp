#include "access/nfs/rpc_server.h"

#include <algorithm>
#include <charconv>

#include "access/nfs/detail/calls_back.h"
#include "access/nfs/detail/gss_calls.h"
#include "access/nfs/detail/messages.h"
#include "access/nfs/detail/record_streams.h"
#include "access/nfs/networks.h"
#include "base/log.h"
#include "runtime/accept.h"

namespace claudefs::access::nfs {

using runtime::Task;

struct RpcServer::Connection {
  Connection(runtime::Executor& executor, u64 number_, const runtime::Stream& accepted,
             std::size_t calls_at_once)
      : number(number_),
        at(accepted.local()),
        client(accepted.peer()),
        calls(executor, calls_at_once),
        sent(executor) {}
  const u64 number;
  const std::string at, client;
  std::optional<detail::RecordStreams::Id> stream;  // none while it moves to its reactor
  runtime::Semaphore calls;
  std::shared_ptr<detail::CallsBack> back;
  std::size_t waiting = 0;  // bytes of answers that are not sent yet
  runtime::Condition sent;
};

namespace {

bool has_reserved_port(const std::string& address) {
  const std::string text = split_address(address).port;
  u16 port = 0;
  return std::from_chars(text.data(), text.data() + text.size(), port).ec == std::errc() && port < 1024;
}

void set_origin(Call& call, const Call& origin) {
  call.peer = origin.peer;
  call.at = origin.at;
  call.reserved_port = origin.reserved_port;
}

Call origin_of(const std::string& client, const std::string& at) {
  Call origin;
  origin.peer = split_address(client).host;
  origin.at = at;
  origin.reserved_port = has_reserved_port(client);
  return origin;
}

Task<std::vector<Buffer>> record_of_answer(u32 id, Task<Answer> answering) {
  Answer answer = co_await std::move(answering);
  co_return detail::as_record(detail::reply_to(id, std::move(answer)));
}

detail::RecordStreams::Intercept intercept_for(FurtherProgram program, Call origin) {
  if (!program) return nullptr;
  return [program = std::move(program), origin = std::move(origin)](
             runtime::Env& env, const Buffer& record) -> std::optional<Task<std::vector<Buffer>>> {
    auto message = detail::read_call(record);
    Call* const call = std::get_if<Call>(&message);
    if (call == nullptr) return std::nullopt;
    set_origin(*call, origin);
    const u32 id = call->id;
    std::optional<Task<Answer>> answering = program(env, std::move(*call));
    if (!answering) return std::nullopt;
    return record_of_answer(id, std::move(*answering));
  };
}

}  // namespace

RpcServer::RpcServer(runtime::Env& env, std::vector<Program*> programs, RpcServerOptions options)
    : env_(env), programs_(std::move(programs)), options_(options), scope_(env.executor()) {
  streams_ = std::make_unique<detail::RecordStreams>(
      env, detail::RecordStreams::Limits{options.record_most, options.answer_within, options.calls_at_once,
                                         options.answers_most});
  if (options.kerberos != nullptr) secured_ = std::make_unique<detail::GssCalls>(env, *options.kerberos);
}
RpcServer::~RpcServer() = default;

void RpcServer::serve(std::unique_ptr<runtime::Listener> listener) {
  listeners_.emplace_back(std::move(listener));
  scope_.spawn(accept(listeners_.back()));
}

void RpcServer::serve(std::unique_ptr<runtime::DatagramSocket> socket) {
  datagrams_ = std::move(socket);
  scope_.spawn(serve_datagrams());
}

Task<void> RpcServer::serve_datagrams() {
  while (const std::optional<runtime::Datagram> request = co_await datagrams_->receive()) {
    auto message = detail::read_call(request->bytes);
    Call* const call = std::get_if<Call>(&message);
    if (call == nullptr) continue;
    call->at = request->local;
    const u32 id = call->id;
    Answer answer = co_await ask_program(std::move(*call));
    const Buffer reply = Buffer::join(detail::reply_to(id, std::move(answer)));
    // The sender's address may be forged, so do not amplify traffic.
    if (reply.size() <= request->bytes.size()) datagrams_->reply(reply.span());
  }
}

Task<void> RpcServer::stop() {
  if (datagrams_ != nullptr) datagrams_->close();
  scope_.stop_accepting();
  for (const auto& listener : listeners_) listener->close();
  for (const auto& [number, connection] : connections_)
    if (connection->stream) streams_->close(*connection->stream);
  co_await scope_.join();
}

Task<void> RpcServer::accept(std::shared_ptr<runtime::Listener> listener) {
  while (std::unique_ptr<runtime::Stream> stream =
             co_await runtime::accept_next(env_.executor(), *listener)) {
    if (connections_.size() >= options_.connections || !scope_.accepting()) {
      log::warn("nfs", "a connection is refused: there are too many",
                {log::kv("client", stream->peer()), log::kv("most", options_.connections)});
      stream->close();
      continue;
    }
    const auto connection =
        std::make_shared<Connection>(env_.executor(), ++last_connection_, *stream, options_.calls_at_once);
    connection->back = std::make_shared<detail::CallsBack>(
        env_, [this, weak = std::weak_ptr(connection)](std::vector<Buffer> message) {
          return send_if_there(weak.lock(), std::move(message));
        });
    connections_.emplace(connection->number, connection);
    scope_.spawn(serve_connection(connection, std::move(stream)));
  }
}

Task<void> RpcServer::serve_connection(std::shared_ptr<Connection> connection,
                                       std::unique_ptr<runtime::Stream> stream) {
  ++stats_.connections;
  if (options_.watch != nullptr) options_.watch->connected(connection->at, connection->client);
  auto intercept = intercept_for(options_.further, origin_of(connection->client, connection->at));
  connection->stream = co_await streams_->add(std::move(stream), std::move(intercept));
  if (scope_.accepting()) co_await read(connection);
  if (options_.watch != nullptr) options_.watch->disconnected(connection->at, connection->client);
  connection->back->end();
  streams_->close(*connection->stream);
  // Its calls still need memory, so it counts until they have ended.
  (void)co_await connection->calls.acquire(options_.calls_at_once);
  (void)co_await streams_->remove(*connection->stream);
  connections_.erase(connection->number);
  --stats_.connections;
}

Task<void> RpcServer::read(std::shared_ptr<Connection> connection) {
  const Call origin = origin_of(connection->client, connection->at);
  std::vector<Buffer> records;  // the next one is the last
  for (;;) {
    runtime::Semaphore::Permit permit = co_await connection->calls.acquire();
    while (connection->waiting > options_.answers_most) co_await connection->sent.wait();
    if (records.empty()) {
      Result<std::vector<Buffer>> arrived = co_await streams_->read(*connection->stream);
      if (!arrived && arrived.error().code == Errc::too_big)
        log::warn("nfs", "a connection is closed: the client sends what is no call",
                  {log::kv("client", origin.peer), log::kv("error", arrived.error().text)});
      if (arrived) records.assign(arrived->rbegin(), arrived->rend());
    }
    if (records.empty() || !scope_.accepting()) break;
    const Buffer record = std::move(records.back());
    records.pop_back();
    if (connection->back->take(record)) continue;
    auto message = detail::read_call(record);
    if (auto* call = std::get_if<Call>(&message)) {
      set_origin(*call, origin);
      call->connection = connection->back;
      scope_.spawn(answer(connection, std::move(*call), std::move(permit)));
      continue;
    }
    if (auto* secured = std::get_if<detail::GssCall>(&message)) {
      secured->call.peer = origin.peer;
      secured->call.at = origin.at;
      secured->call.connection = connection->back;
      scope_.spawn(answer_secured(connection, std::move(*secured), std::move(permit)));
      continue;
    }
    ++stats_.malformed;
    if (auto* refusal = std::get_if<detail::Refusal>(&message))
      co_await send(connection, std::move(refusal->reply));
  }
}

Task<void> RpcServer::answer(std::shared_ptr<Connection> connection, Call call,
                             runtime::Semaphore::Permit permit) {
  ++stats_.calls;
  const u32 id = call.id;
  Answer answer = co_await ask_program(std::move(call));
  co_await send(connection, detail::reply_to(id, std::move(answer)));
  permit.release();
}

Task<void> RpcServer::answer_secured(std::shared_ptr<Connection> connection, detail::GssCall call,
                                     runtime::Semaphore::Permit permit) {
  ++stats_.calls;
  std::vector<Buffer> reply;
  if (secured_ != nullptr)
    reply =
        co_await secured_->answer(std::move(call), [this](Call one) { return ask_program(std::move(one)); });
  else
    reply = detail::deny(call.call.id, detail::Denial::bad_credentials);
  if (!reply.empty()) co_await send(connection, std::move(reply));
  permit.release();
}

Task<void> RpcServer::send_if_there(std::shared_ptr<Connection> connection, std::vector<Buffer> message) {
  if (connection != nullptr) co_await send(std::move(connection), std::move(message));
}

Task<void> RpcServer::send(std::shared_ptr<Connection> connection, std::vector<Buffer> message) {
  std::vector<Buffer> record = detail::as_record(std::move(message));
  std::size_t size = 0;
  for (const Buffer& piece : record) size += piece.size();
  connection->waiting += size;
  (void)co_await streams_->send(*connection->stream, std::move(record));
  connection->waiting -= size;
  connection->sent.notify_all();
}

Task<Answer> RpcServer::ask_program(Call call) {
  u32 lowest = 0, highest = 0;
  for (Program* program : programs_) {
    if (program->number() != call.program) continue;
    if (program->version() == call.version) co_return co_await program->answer(std::move(call));
    lowest = lowest == 0 ? program->version() : std::min(lowest, program->version());
    highest = std::max(highest, program->version());
  }
  co_return Answer{highest == 0 ? Accepted::no_program : Accepted::no_version, {}, lowest, highest};
}

}  // namespace claudefs::access::nfs
