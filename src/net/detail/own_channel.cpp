#include "net/detail/own_channel.h"

#include <fmt/format.h>

namespace claudefs::net::detail {

using runtime::Instant;
using runtime::Task;

static Result<void> check_size(std::string_view what, std::size_t bytes, const Limits& limits) {
  if (bytes <= limits.frame_bytes_max) return {};
  return fail(Errc::too_big,
              fmt::format("{} of {} bytes, the limit is {}", what, bytes, limits.frame_bytes_max));
}

OwnChannel::OwnChannel(std::shared_ptr<Context> context, runtime::Scope& handlers)
    : context_(std::move(context)),
      self_(std::make_shared<const Subject>(
          Subject{.kind = Subject::Kind::node, .node = context_->self.node, .client = 0, .rights = {}})),
      handlers_(&handlers) {}

Result<void> OwnChannel::start(unsigned reactor, Request request, std::shared_ptr<Answer> answer) {
  ++context_->stats.calls_made;
  TRY(check_size("a request", request.body.size() + request.payload.size(), context_->limits));
  request.peer = self_->node;
  request.from = self_;
  request.channel = weak_from_this();
  if (reactor == own_reactor() && context_->dispatcher->row_for(request) == nullptr)
    return fail(Errc::unsupported, fmt::format("method {:#06x} is not known here", request.method));
  if (handlers_ == nullptr || !handlers_->accepting()) return fail(Errc::unavailable, "shutting down");
  if (serving_ >= context_->limits.calls_in_flight) {
    ++context_->stats.calls_refused;
    return fail(Errc::overloaded, fmt::format("{} calls of this node to itself are under way", serving_));
  }
  ++serving_;
  ++context_->stats.calls_served;
  handlers_->spawn(serve(shared_from_this(), reactor, std::move(request), std::move(answer)));
  return {};
}

Task<void> OwnChannel::serve(std::shared_ptr<OwnChannel> self, unsigned reactor,
                             Request request, std::shared_ptr<Answer> answer) {
  // A caller in a loop must let others run, as it does when it calls another node.
  co_await self->context_->env.executor().yield();
  Result<Reply> reply = co_await self->context_->dispatcher->deliver(reactor, std::move(request));
  --self->serving_;
  if (reply) {
    Result<void> fits =
        check_size("an answer", reply->body.size() + reply->payload.size(), self->context_->limits);
    if (!fits) reply = fail(std::move(fits.error()));
  }
  answer->reply = std::move(reply);
  answer->done.set();
}

Task<Result<Reply>> OwnChannel::call(u16 method, Buffer body, Buffer payload, runtime::Duration timeout) {
  return call_until(shared_from_this(), own_reactor(), method, std::move(body), std::move(payload),
                    deadline_after(context_->env.executor(), timeout));
}

Task<Result<Reply>> OwnChannel::call_until(std::shared_ptr<OwnChannel> self, unsigned reactor, u16 method, Buffer body,
                                           Buffer payload, Instant deadline) {
  const auto answer = std::make_shared<Answer>(self->context_->env.executor());
  Request request;
  request.method = method;
  request.body = std::move(body);
  request.payload = std::move(payload);
  request.deadline = deadline;
  co_await self->start(reactor, std::move(request), answer);
  if (co_await answer->done.wait_until(deadline)) co_return std::move(answer->reply);
  ++self->context_->stats.calls_timed_out;
  co_return fail(Errc::timed_out,
                 fmt::format("this node did not answer itself to method {:#06x} in time", method));
}

Task<Result<void>> OwnChannel::send_until(std::shared_ptr<OwnChannel> self, unsigned reactor, u16 method, Buffer body,
                                          Instant deadline) {
  Request request;
  request.method = method;
  request.body = std::move(body);
  request.deadline = deadline;
  co_return self->start(reactor, std::move(request), std::make_shared<Answer>(self->context_->env.executor()));
}

}  // namespace claudefs::net::detail
