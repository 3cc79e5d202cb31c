#include "net/detail/traced_call.h"

#include "net/detail/connection.h"

namespace claudefs::net::detail {

runtime::Task<Result<Reply>> Connection::call_traced(std::shared_ptr<Connection> self, u16 method,
                                                     Buffer body, Buffer payload, runtime::Instant deadline) {
  const runtime::Span span("rpc");
  if (span) span->detail = self->peer_address();
  const bool wraps = span && body.size() + payload.size() < self->context_->limits.frame_bytes_max / 2;
  if (wraps) body = wire::encode(TracedRequest{std::exchange(method, TracedRequest::kMethod), body});
  Result<Reply> reply =
      co_await exchange(self, method, std::move(body), std::move(payload), deadline).result();
  if (span && !reply) span->error = reply.error().to_string();
  if (!wraps || !reply) co_return reply;
  TracedReply traced = co_await wire::decode<TracedReply>(reply->body);
  span.adopt(std::move(traced.trace), self->terms_.peer);
  if (traced.code != Errc::ok) co_return fail(traced.code, std::move(traced.error));
  co_return Reply{std::move(traced.body), std::move(reply->payload)};
}

runtime::Task<Result<Reply>> Connection::handle_traced(const MethodTable::Row* row, Request request) {
  const auto trace = std::make_shared<runtime::Trace>(executor_, 0, nullptr);
  Result<Reply> reply;
  {
    const runtime::Span span(row->name.empty() ? "serve" : row->name, trace);
    reply = co_await row->handler(std::move(request)).result();
    if (!reply) span->error = reply.error().to_string();
  }
  if (!reply)
    co_return Reply{wire::encode(TracedReply{reply.error().code, reply.error().text, {}, trace->record}), {}};
  TracedReply traced{.body = reply->body};
  if (reply->body.size() + reply->payload.size() < context_->limits.frame_bytes_max / 2)
    traced.trace = trace->record;
  co_return Reply{wire::encode(traced), std::move(reply->payload)};
}

}  // namespace claudefs::net::detail
