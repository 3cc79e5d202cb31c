#include "net/detail/fabric_session.h"

#include "base/mutant.h"
#include "base/probe.h"
#include "net/detail/connection.h"
#include "net/detail/fabric_seal.h"
#include "net/transfer.h"

namespace claudefs::net::detail {

using runtime::Task;

std::nullopt_t FabricSession::fall_back(std::string cause) {
  CFS_PROBE(net_fabric_fallback, "a call begins on the fabric and continues over TCP");
  ++transport_.fallbacks;
  link_->close(std::move(cause));
  return std::nullopt;
}

Task<Result<FabricSession::Regions>> FabricSession::expose(FabricCall* request, Buffer payload, Buffer sink) {
  Regions regions;
  if (!payload.empty()) {
    const SealedTransfer sealed = co_await seal_transfer(&env_, std::move(payload), terms_.encrypt);
    regions.push_back(co_await link_->expose(sealed.bytes, runtime::RemoteAccess::read));
    request->source = regions.back()->remote();
    request->seal = sealed.seal;
  }
  if (!sink.empty()) {
    regions.push_back(co_await link_->expose(std::move(sink), runtime::RemoteAccess::write));
    request->sink = regions.back()->remote();
  }
  co_return regions;
}

Task<Result<std::optional<Reply>>> FabricSession::attempt(FabricCall request, Buffer payload, u64 reply_bytes,
                                                          runtime::Instant deadline) {
  const Buffer sink = Buffer::allocate(reply_bytes, 4_KiB);
  Result<Regions> regions = co_await expose(&request, payload, sink).result();
  if (!regions) co_return fall_back(regions.error().text);
  Result<Reply> frame =
      co_await channel_->call(FabricCall::kMethod, wire::encode(request), Buffer(), deadline - env_.now())
          .result();
  if (!frame) {
    // The server's transfer may still be under way.
    link_->close(frame.error().code == Errc::timed_out ? "a request timed out" : frame.error().text);
    co_return fail(frame.error());
  }
  FabricCall::Reply reply = co_await wire::decode<FabricCall::Reply>(frame->body);
  if (!reply.fabric_error.empty()) fall_back(reply.fabric_error);
  for (auto& region : *regions) {
    if (CFS_MUTANT(net_fabric_key_outlives_call))
      leaked_.push_back(std::move(region));
    else
      co_await region->release();
  }
  if (!reply.handled) co_return std::nullopt;
  transport_.sent_bytes += payload.size();
  if (reply.code != Errc::ok) co_return fail(reply.code, std::move(reply.error));
  if (reply.written == 0) co_return Reply{std::move(reply.body), std::move(frame->payload)};
  if (link_->is_closed()) co_return fall_back(link_->reason());  // its key may still be valid
  if (reply.written > sink.size()) co_return fall_back("the reply exceeds its buffer");
  Result<Buffer> bytes =
      co_await open_transfer(&env_, sink.slice(0, reply.written), reply.seal, terms_.encrypt).result();
  if (!bytes) co_return fall_back(bytes.error().text);
  transport_.received_bytes += bytes->size();
  co_return Reply{std::move(reply.body), std::move(*bytes)};
}

struct FabricSession::Read {
  explicit Read(runtime::Executor& executor) : done(executor) {}
  runtime::Event done;
  Result<std::optional<Reply>> reply;
  bool overdue = false;
};

// Readers give up on a slow disk after a fraction of a second. Only closing the link could end the call that
// early, so it continues without them.
Task<Result<std::optional<Reply>>> FabricSession::attempt_read(FabricCall request, u64 reply_bytes,
                                                               runtime::Instant deadline) {
  constexpr runtime::Duration kMinReadTimeout = std::chrono::seconds(5);
  const auto read = std::make_shared<Read>(env_.executor());
  reads_.spawn(finish_read(read, attempt(std::move(request), Buffer(), reply_bytes,
                                         std::max(deadline, env_.now() + kMinReadTimeout))));
  if (co_await read->done.wait_until(deadline)) co_return std::move(read->reply);
  read->overdue = true;
  ++overdue_reads_;
  co_return fail(Errc::timed_out, "no answer to a read by RDMA in time");
}

Task<void> FabricSession::finish_read(std::shared_ptr<Read> read, Task<Result<std::optional<Reply>>> call) {
  read->reply = co_await std::move(call);
  if (read->overdue) --overdue_reads_;
  read->done.set();
}

Task<Result<Reply>> FabricSession::call(u16 method, Buffer body, Buffer payload, u64 reply_bytes,
                                        runtime::Duration timeout) {
  const runtime::Instant deadline = deadline_after(env_.executor(), timeout);
  const FabricCall request{.token = terms_.token, .method = method, .body = body};
  auto by_fabric = payload.empty() ? attempt_read(request, reply_bytes, deadline)
                                   : attempt(request, payload, reply_bytes, deadline);
  std::optional<Reply> reply = co_await std::move(by_fabric);
  if (reply) co_return std::move(*reply);
  if (method == FabricCall::kProbe) co_return fail(Errc::unavailable, link_->reason());
  co_return co_await channel_->call(method, std::move(body), std::move(payload), deadline - env_.now())
      .result();
}

Task<Result<Reply>> call_by_fabric(std::shared_ptr<FabricSession> session, u16 method, Buffer body,
                                   Buffer payload, u64 reply_bytes, runtime::Duration timeout) {
  CFS_PROBE(net_fabric_call, "a payload takes the fabric");
  co_return co_await session->call(method, std::move(body), std::move(payload), reply_bytes, timeout)
      .result();
}

}  // namespace claudefs::net::detail
