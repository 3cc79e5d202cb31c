#include "net/detail/connection.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "net/detail/traced_call.h"
#include "net/next_authority.h"

namespace claudefs::net::detail {

using runtime::Duration;
using runtime::Instant;
using runtime::Task;
using namespace std::chrono_literals;

namespace {
constexpr Duration kWatchTick = 1s;
constexpr u64 kOneWay = 0;               // call number of a message that needs no answer, not even an error
constexpr unsigned kSilentTicksMax = 4;  // ticks in which we wait for an answer and the peer sends nothing
constexpr std::size_t kLeanBytesPerSecond = 16u << 10;  // more than keep-alives take
constexpr Duration kLeanAfter = 10s;

// Milliseconds for the wire. At least one, because 0 would mean that there is no deadline.
u32 deadline_ms(Instant deadline, Instant now) {
  if (deadline == Instant::never()) return 0;
  const auto ms = (deadline - now).count() / 1'000'000;
  return static_cast<u32>(std::clamp<std::int64_t>(ms, 1, UINT32_MAX));
}
}  // namespace

Result<std::shared_ptr<const TlsSettings>> tls_of(const Identity& self) {
  if (self.tls == Identity::Tls::off) return nullptr;
  if (self.guest_of) return TlsSettings::create_guest(*self.guest_of);
  if (self.enrolled) return TlsSettings::create(*self.enrolled);
  const Subject own{.kind = self.node == NodeId{} ? Subject::Kind::admin : Subject::Kind::node,
                    .node = self.node,
                    .client = 0,
                    .rights = {}};
  const std::string key = make_key();
  TRY_ASSIGN(Credentials credentials,
             issue_under_all(self.cluster, self.secret, public_key_of(key).value(), own));
  credentials.key = key;
  return TlsSettings::create(credentials);
}

Context::Context(runtime::Env& e, Identity s, const MethodTable* m, Limits l,
                 Result<std::shared_ptr<const TlsSettings>> t)
    : env(e), self(std::move(s)), methods(m), limits(l), tls(std::move(t)) {}

// A node's own connections are few, and those of Raft must reach the right reactor.
ConnectionPlan& Context::current_plan() {
  plan.set_crowded(self.node == NodeId{} && book->is_crowded(env.now()));
  return plan;
}

Connection::Connection(std::shared_ptr<Context> context, std::unique_ptr<runtime::Stream> stream, Side side,
                       runtime::Scope& handlers)
    : context_(std::move(context)),
      executor_(context_->env.executor()),
      stream_(std::move(stream)),
      side_(side),
      handlers_(&handlers),
      reader_(context_->limits.frame_bytes_max),
      watch_(*this),
      wake_writer_(executor_),
      room_(executor_),
      closed_(executor_),
      io_(executor_) {
  reader_.set_lean(is_lean_);
  queue_.set_lean(is_lean_);
}

Connection::~Connection() {
  if (watch_.armed_) executor_.disarm(watch_);
  if (state_ == State::open) --context_->stats.connections_open;
  stream_->close();
}

Task<void> Connection::ended() {
  while (state_ != State::closed) co_await closed_.wait();
  co_await io_.join();
}

Task<bool> Connection::wait_until_idle(Duration period) {
  while (is_open()) {
    used_ = false;
    if (!co_await closed_.wait_until(executor_.now() + period))
      if (is_open() && !used_ && is_quiet()) co_return true;
  }
  co_return false;
}

void Connection::note_traffic(std::size_t bytes) {
  const Instant now = executor_.now();
  if (now >= counted_until_) {
    counted_until_ = now + 1s;
    counted_bytes_ = 0;
  }
  counted_bytes_ += bytes;
  if (counted_bytes_ > kLeanBytesPerSecond) busy_until_ = now + kLeanAfter;
  if (is_lean_ == (now >= busy_until_)) return;
  is_lean_ = !is_lean_;
  reader_.set_lean(is_lean_);
  queue_.set_lean(is_lean_);
  if (auto* const tls = dynamic_cast<TlsStream*>(stream_.get())) tls->set_lean(is_lean_);
}

std::size_t Connection::buffer_bytes() const {
  const auto* const tls = dynamic_cast<const TlsStream*>(stream_.get());
  return reader_.buffer_bytes() + queue_.buffer_bytes() + (tls != nullptr ? tls->buffer_bytes() : 0);
}

void Connection::close(Error why) {
  if (state_ == State::closed) return;
  if (state_ == State::open) --context_->stats.connections_open;
  state_ = State::closed;
  why_ = std::move(why);
  if (watch_.armed_) executor_.disarm(watch_);
  stream_->close();
  calls_.for_each([&](PendingCall& call) {
    ++context_->stats.calls_lost;
    // A call that was never queued is surely not applied.
    call.finish(fail(call.sent ? Errc::connection_lost : Errc::unavailable, why_.text));
  });
  wake_writer_.notify_all();
  room_.notify_all();
  closed_.notify_all();
}

void Connection::abandon() {
  handlers_ = nullptr;
  close({Errc::connection_lost, stream_->peer() + ": closed on this side"});
}

// Reading ------------------------------------------------------------------------------------------------

Task<void> Connection::read_loop() {
  const runtime::Span untraced("", nullptr);  // a traced call may have opened the connection
  while (state_ == State::open) {
    Result<std::optional<Frame>> frame = reader_.next();
    if (!frame) {
      close({frame.error().code, fmt::format("{}: {}", stream_->peer(), frame.error().text)});
      log::warn("net", "bad frame, connection closed",
                {log::kv("peer", stream_->peer()), log::kv("error", frame.error().to_string())});
    } else if (*frame) {
      ++context_->stats.frames_received;
      dispatch(std::move(**frame));
    } else {
      Task<Result<std::size_t>> reading = reader_.wants_bypass()
                                              ? terms_.bypass->read_bypassed(reader_.space())
                                              : stream_->read(reader_.space());
      Result<std::size_t> got = co_await std::move(reading);
      if (!got) {
        close({Errc::connection_lost, fmt::format("{}: {}", stream_->peer(), got.error().text)});
      } else if (*got == 0) {
        close({Errc::connection_lost, stream_->peer() + ": closed by the peer"});
      } else {
        ++context_->stats.reads;
        context_->stats.bytes_received += *got;
        if (terms_.bulk) context_->stats.bulk_bytes += *got;
        heard_ = used_ = true;
        reader_.filled(*got);
        note_traffic(*got);
      }
    }
  }
}

void Connection::dispatch(Frame frame) {
  if (frame.header.bypasses_tls()) context_->stats.bypassed_bytes += frame.payload.size();
  switch (frame.header.type) {
    case FrameType::request:
      if (Result<void> fits = check_welcome(); !fits) return close(fits.error());
      if (Result<void> believed = check_certificate();
          !believed && !CFS_MUTANT(net_connection_outlives_certificate))
        return close(believed.error());
      update_rights();
      return start_handler(std::move(frame));
    case FrameType::reply:
      return answer_call(frame, Reply{frame.body, frame.payload});
    case FrameType::error: {
      Result<WireError> error = wire::decode<WireError>(frame.body);
      Error told = error ? Error{error->code, std::move(error->text)} : std::move(error.error());
      if (frame.header.call == 0) return close(std::move(told));
      return answer_call(frame, fail(std::move(told)));
    }
    case FrameType::ping:
      return send(FrameType::pong, frame.header.call, 0, 0, {}, {});
    case FrameType::pong:
      return;
    case FrameType::hello:
      return close({Errc::corrupt, stream_->peer() + ": a second hello"});
  }
}

void Connection::answer_call(const Frame& frame, Result<Reply> answer) {
  if (PendingCall* call = calls_.find(frame.header.call)) call->finish(std::move(answer));
}

void Connection::start_handler(Frame frame) {
  const FrameHeader& header = frame.header;
  const auto refuse_call = [&](Errc code, std::string text) {
    ++context_->stats.calls_refused;
    if (header.call == kOneWay) return;
    send_error(header.call, header.method, {code, std::move(text)});
    // A peer that keeps asking but does not read our refusals must not fill our memory.
    if (queue_.waiting_bytes() >= 2 * context_->limits.queued_bytes)
      close({Errc::overloaded, stream_->peer() + ": sends requests but does not read the answers"});
  };
  const bool traced = header.method == TracedRequest::kMethod;
  if (traced) {  // unwrapped first, so that all checks apply to the inner method
    Result<TracedRequest> inner = wire::decode<TracedRequest>(frame.body);
    if (!inner) return refuse_call(inner.error().code, inner.error().text);
    frame.header.method = inner->method;
    frame.body = std::move(inner->body);
  }
  Request request{.method = header.method,
                  .body = std::move(frame.body),
                  .payload = std::move(frame.payload),
                  .deadline = header.deadline_ms == 0
                                  ? Instant::never()
                                  : executor_.now() + std::chrono::milliseconds(header.deadline_ms),
                  .peer = terms_.peer,
                  .from = terms_.subject,
                  .channel = weak_from_this()};
  const MethodTable::Row* row = context_->transport_methods.find(header.method);
  if (row == nullptr && context_->dispatcher)
    row = context_->dispatcher->row_for(request);
  else if (row == nullptr && context_->methods != nullptr)
    row = context_->methods->find(header.method);
  if (Result<void> callable = check_callable(row, request); !callable)
    return refuse_call(callable.error().code, callable.error().text);
  if (handlers_ == nullptr || !handlers_->accepting()) return refuse_call(Errc::unavailable, "shutting down");
  if (serving_ >= context_->limits.calls_in_flight)
    return refuse_call(Errc::overloaded, fmt::format("{} calls of this connection are under way", serving_));
  ++serving_;
  ++context_->stats.calls_served;
  handlers_->spawn(serve(shared_from_this(), row, header.call, std::move(request), traced,
                         header.payload_bytes == 0 ? header.protection : Protection::tls));
}

Task<void> Connection::serve(std::shared_ptr<Connection> self, const MethodTable::Row* row, u64 call,
                             Request request, bool traced, Protection reply_protection) {
  const u16 method = request.method;
  Task<Result<Reply>> handling =
      traced ? self->handle_traced(row, std::move(request)) : row->handler(std::move(request));
  Result<Reply> reply = co_await std::exchange(handling, {});
  if (reply && reply->body.size() + reply->payload.size() > self->context_->limits.frame_bytes_max)
    reply = fail(Errc::too_big,
                 fmt::format("the answer has {} bytes", reply->body.size() + reply->payload.size()));
  while (call != kOneWay && self->is_open() && self->crowded()) co_await self->room_.wait();
  --self->serving_;
  if (call == kOneWay || !self->is_open()) co_return;
  if (reply)
    self->send(FrameType::reply, call, method, 0, reply->body, reply->payload, reply_protection);
  else
    self->send_error(call, method, reply.error());
}

// Writing ------------------------------------------------------------------------------------------------

void Connection::send(FrameType type, u64 call, u16 method, u32 deadline, const Buffer& body,
                      const Buffer& payload, Protection protection) {
  if (terms_.bypass == nullptr) protection = Protection::tls;
  note_traffic(kFrameHeaderBytes + body.size() + payload.size());
  queue_.push(
      {.type = type, .call = call, .method = method, .deadline_ms = deadline, .protection = protection}, body,
      payload);
  ++context_->stats.frames_sent;
  used_ = true;
  wake_writer_.notify_one();
}

void Connection::send_error(u64 call, u16 method, const Error& error) {
  send(FrameType::error, call, method, 0, wire::encode(WireError{error.code, error.text}), {});
}

Task<Result<void>> Connection::write_queued() {
  std::vector<Buffer> pieces = queue_.take();
  std::vector<BypassedPiece> bypassed = queue_.take_bypassed();
  Stats& stats = context_->stats;
  ++stats.writes;
  stats.bytes_sent += queue_.taken_bytes();
  if (terms_.bulk) stats.bulk_bytes += queue_.taken_bytes();
  if (bypassed.empty()) return stream_->write(std::move(pieces));
  CFS_PROBE(net_payload_bypasses_tls, "a payload is sent outside TLS");
  for (const BypassedPiece& piece : bypassed) stats.bypassed_bytes += pieces[piece.index].size();
  return terms_.bypass->write_mixed(std::move(pieces), std::move(bypassed));
}

Task<void> Connection::write_loop() {
  while (state_ == State::open) {
    if (queue_.empty()) {
      co_await wake_writer_.wait();
      continue;
    }
    Result<void> wrote = co_await write_queued();
    if (!wrote) close({Errc::connection_lost, fmt::format("{}: {}", stream_->peer(), wrote.error().text)});
    queue_.written();
    if (!crowded()) room_.notify_all();
  }
}

// Calling ------------------------------------------------------------------------------------------------

Task<Result<Reply>> Connection::call(u16 method, Buffer body, Buffer payload, Duration timeout) {
  return call_until(shared_from_this(), method, std::move(body), std::move(payload),
                    deadline_after(executor_, timeout));
}

Task<Result<Reply>> Connection::call_until(std::shared_ptr<Connection> self, u16 method, Buffer body,
                                           Buffer payload, Instant deadline) {
  if (runtime::is_traced())
    return call_traced(std::move(self), method, std::move(body), std::move(payload), deadline);
  return exchange(std::move(self), method, std::move(body), std::move(payload), deadline);
}

Task<Result<Reply>> Connection::exchange(std::shared_ptr<Connection> self, u16 method, Buffer body,
                                         Buffer payload, Instant deadline, Protection protection) {
  CFS_CHECK(payload.empty() || protection != Protection::none);
  Connection& at = *self;
  Stats& stats = at.context_->stats;
  const Limits& limits = at.context_->limits;
  ++stats.calls_made;
  if (!at.is_open()) co_return fail(Errc::unavailable, at.why_.text);
  if (body.size() + payload.size() > limits.frame_bytes_max)
    co_return fail(Errc::too_big, fmt::format("a request of {} bytes, the limit is {}",
                                              body.size() + payload.size(), limits.frame_bytes_max));
  if (at.calls_.size() >= limits.calls_in_flight) {
    ++stats.calls_refused;
    co_return fail(Errc::overloaded,
                   fmt::format("{} calls to {} are under way", at.calls_.size(), at.stream_->peer()));
  }
  PendingCall call(at.executor_, at.calls_);
  bool in_time = true;
  while (in_time && at.is_open() && at.crowded()) in_time = co_await at.room_.wait_until(deadline);
  if (in_time && at.is_open()) {
    call.sent = true;
    at.send(FrameType::request, call.id(), method, deadline_ms(deadline, at.executor_.now()), body, payload,
            protection);
    body = {};
    payload = {};
    if (!at.watch_.armed_) at.arm_watch(kWatchTick);
    while (in_time && !call.done()) in_time = co_await call.changed.wait_until(deadline);
  }
  if (call.done()) co_return call.take();
  ++stats.calls_timed_out;
  // A call that was not sent is surely not applied.
  co_return fail(call.sent ? Errc::timed_out : Errc::unavailable,
                 fmt::format("no answer from {} to method {:#06x} in time", at.stream_->peer(), method));
}

Task<Result<void>> Connection::send_until(std::shared_ptr<Connection> self, u16 method, Buffer body,
                                          Instant deadline) {
  Connection& at = *self;
  ++at.context_->stats.calls_made;
  if (body.size() > at.context_->limits.frame_bytes_max)
    co_return fail(Errc::too_big, fmt::format("a message of {} bytes, the limit is {}", body.size(),
                                              at.context_->limits.frame_bytes_max));
  bool in_time = true;
  while (in_time && at.is_open() && at.crowded()) in_time = co_await at.room_.wait_until(deadline);
  if (!at.is_open()) co_return fail(Errc::unavailable, at.why_.text);
  if (!in_time)
    co_return fail(Errc::unavailable, fmt::format("no room to send to {} in time", at.stream_->peer()));
  at.send(FrameType::request, kOneWay, method, deadline_ms(deadline, at.executor_.now()), body, {});
  co_return Result<void>();
}

void Connection::arm_watch(Duration in) {
  watch_.due = executor_.now() + in;
  executor_.arm(watch_);
}

// TCP alone notices only after many seconds that a peer has vanished, and never that its process hangs.
void Connection::watch() {
  if (state_ == State::hello)
    return close({Errc::timed_out, stream_->peer() + ": no complete hello in time"});
  if (state_ != State::open || calls_.size() == 0) {
    silent_ticks_ = 0;
    return;
  }
  // While a write is stuck, answers may wait behind it. TCP itself watches what it has sent.
  const bool alive = std::exchange(heard_, false) || queue_.taken_bytes() != 0;
  silent_ticks_ = alive ? 0 : silent_ticks_ + 1;
  if (silent_ticks_ >= kSilentTicksMax)
    return close({Errc::connection_lost, stream_->peer() + ": silent, though it has calls to answer"});
  if (silent_ticks_ != 0) ping();
  arm_watch(kWatchTick);
}

}  // namespace claudefs::net::detail
