// Calls whose payload may move by RDMA (docs/architecture/rdma.md), or outside TLS.
#pragma once

#include "net/protection.h"
#include "net/rpc.h"

namespace claudefs::net {

namespace detail {
class FabricSession;
// Null: use TCP for now.
std::shared_ptr<FabricSession> fabric_session(Client& client, const std::string& address, u64 bytes);
runtime::Task<Result<Reply>> call_by_fabric(std::shared_ptr<FabricSession> session, u16 method, Buffer body,
                                            Buffer payload, u64 reply_bytes, runtime::Duration timeout);
runtime::Task<Result<Reply>> call_any_reactor(Client& client, std::string address, u16 method, Buffer body,
 Buffer payload, runtime::Duration timeout, u64 bytes, Protection protection);
template <class R>
runtime::Task<Result<TypedReply<R>>> decode_reply(runtime::Task<Result<Reply>> call) {
  Reply reply = co_await std::move(call);
  R message = co_await wire::decode<R>(reply.body);
  co_return TypedReply<R>{std::move(message), std::move(reply.payload)};
}
}  // namespace detail

// Like call(), but if M has bulk_bytes(), any reactor of the peer may serve it, and it goes by RDMA if both ends
// can. Without a payload, bulk_bytes() is the
// size of the reply's, and the handler may run twice. `protection` is the least that this payload needs on
// TCP.
template <class M>
runtime::Task<Result<TypedReply<typename M::Reply>>> transfer(Client& client, std::string address, M message,
                                                              runtime::Duration timeout, Buffer payload = {},
                                                              Protection protection = Protection::tls) {
  if constexpr (requires { message.bulk_bytes(payload); }) {
    const u64 bytes = message.bulk_bytes(payload);
    if (auto session = detail::fabric_session(client, address, bytes))
      return detail::decode_reply<typename M::Reply>(
          detail::call_by_fabric(std::move(session), M::kMethod, wire::encode(message), payload,
                                 payload.empty() ? bytes : 0, timeout));
    return detail::decode_reply<typename M::Reply>(
        detail::call_any_reactor(client, std::move(address), M::kMethod, wire::encode(message),
                                 std::move(payload), timeout, bytes, protection));
  } else {
    return call(client, std::move(address), std::move(message), timeout, std::move(payload));
  }
}

}  // namespace claudefs::net
