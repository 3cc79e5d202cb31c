#include "http/detail/worker.h"

#include <algorithm>

namespace claudefs::http::detail {

using runtime::Task;
using Workers = runtime::PerReactor<Worker>;

// A socket yields little at a time, with TLS 16 KiB, and each piece is a call of the main reactor. So the
// pieces of a long body grow with what the handler has accepted.
constexpr u64 kGatherBodyFrom = 64u << 10, kGatherBodyUpTo = 1u << 20;

Worker::Worker(runtime::Env& env, const ServerOptions& options, Handler handler, FurtherHandler further)
    : env_(env), is_main_(true), options_(options), handler_(std::move(handler)) {
  if (!options.uses_all_reactors) return;
  all_ = Workers::create(
      env, this, [limits = options.limits, further = std::move(further)](runtime::Env& its, Workers all) {
        return std::make_shared<Worker>(its, limits, further, std::move(all));
      });
}

Worker::Worker(runtime::Env& env, Limits limits, FurtherHandler further, Workers all)
    : env_(env), is_main_(false), further_(std::move(further)), all_(std::move(all)) {
  options_.limits = limits;
  options_.on_read_error = [this](const std::string& peer, const Error& error) {
    all_.post(0, [peer, error](Worker& main) {
      if (main.options_.on_read_error) main.options_.on_read_error(peer, error);
    });
  };
}

Worker::~Worker() {
  if (is_main_ && all_) all_.close();
}

Task<void> Worker::hand_over(TicketPtr ticket, std::unique_ptr<runtime::Stream> stream,
                             std::shared_ptr<const net::TlsServer> tls) {
  if (all_) ticket->reactor = all_.move_in_turn(*stream);
  if (ticket->reactor == 0) {
    (void)co_await serve(ticket, std::move(stream), std::move(tls));
    co_return;
  }
  const auto moved = std::make_shared<std::unique_ptr<runtime::Stream>>(std::move(stream));
  (void)co_await all_.call<void>(env_, ticket->reactor, [ticket, moved, tls](Worker& its) {
    return its.serve(ticket, std::move(*moved), tls);
  });
  responses_.erase(ticket);
}

void Worker::close(const TicketPtr& ticket, When when) {
  ticket->is_closed = true;
  const auto close_there = [ticket, when](Worker& its) {
    const auto open = its.open_.find(ticket);
    if (open == its.open_.end()) return;
    if (when == When::now)
      open->second.connection->close();
    else
      open->second.connection->close_when_idle();
  };
  if (ticket->reactor == 0)
    close_there(*this);
  else
    all_.post(ticket->reactor, close_there);
}

Task<Result<void>> Worker::serve(TicketPtr ticket, std::unique_ptr<runtime::Stream> stream,
                                 std::shared_ptr<const net::TlsServer> tls) {
  owner_.check();
  if (tls) stream = tls->over(std::move(stream));
  const Handler by_main = [this, ticket](Request request) { return ask_main(ticket, std::move(request)); };
  Connection connection(env_, std::move(stream), options_, is_main_ ? handler_ : by_main,
                        ticket->waiting_since);
  if (ticket->is_closed) co_return Result<void>();
  open_[ticket] = {&connection, nullptr, std::make_shared<runtime::Mutex>(env_.executor())};
  co_await connection.run();
  open_.erase(ticket);
  co_return Result<void>();
}

Task<Response> Worker::ask_main(TicketPtr ticket, Request request) {
  if (further_)
    if (std::optional<Response> response = co_await further_(env_, request)) co_return std::move(*response);
  Open& open = open_.at(ticket);
  open.body = std::exchange(request.body, nullptr);
  open.body_bytes = 0;
  auto handle = [ticket, request = std::move(request)](Worker& main) mutable {
    return main.handle(ticket, std::move(request));
  };
  Result<Response> response = co_await all_.call<Response>(env_, 0, std::move(handle));
  open.body = nullptr;
  (void)co_await open.reading->lock();  // the handler may have abandoned a read
  if (!response) co_return make_response(503, "the server is stopping\n");
  if (response->stream)
    response->stream = [this, ticket] {
      return all_.call<Buffer>(env_, 0, [ticket](Worker& main) { return main.next_of_response(ticket); });
    };
  co_return std::move(*response);
}

Task<Result<Buffer>> Worker::read_body(TicketPtr ticket) {
  const auto open = open_.find(ticket);
  if (open == open_.end() || !open->second.body)
    co_return fail(Errc::connection_lost, "the request has ended");
  const std::shared_ptr<runtime::Mutex> reading = open->second.reading;
  const BodyStream body = open->second.body;
  const auto turn = co_await reading->lock();
  Open& state = open->second;  // ask_main() waits for `turn`
  const u64 wanted = state.body_bytes < kGatherBodyFrom ? 0 : std::min(state.body_bytes, kGatherBodyUpTo);
  Buffer piece = co_await body();
  if (!piece.empty() && piece.size() < wanted) {
    std::string gathered;
    gathered.reserve(wanted + wanted / 2);
    for (; !piece.empty(); piece = co_await body()) {
      gathered += piece.text();
      if (gathered.size() >= wanted || !state.body) break;
    }
    piece = Buffer::adopt(std::move(gathered));
  }
  state.body_bytes += piece.size();
  co_return piece;
}

Task<Result<Response>> Worker::handle(TicketPtr ticket, Request request) {
  owner_.check();
  responses_.erase(ticket);
  const bool is_head = request.is_head;
  request.body = [this, ticket] {
    return all_.call<Buffer>(env_, ticket->reactor, [ticket](Worker& its) { return its.read_body(ticket); });
  };
  Response response = co_await handler_(std::move(request));
  if (!response.stream) co_return response;
  // Only the fact that there is a stream crosses to the other reactor.
  BodyStream stream = std::exchange(response.stream, [] { return Task<Result<Buffer>>(); });
  if (!is_head) responses_[ticket] = std::move(stream);
  co_return response;
}

Task<Result<Buffer>> Worker::next_of_response(TicketPtr ticket) {
  const Buffer piece = co_await responses_.at(ticket)();
  if (piece.empty()) responses_.erase(ticket);
  co_return piece;
}

}  // namespace claudefs::http::detail
