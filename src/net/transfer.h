// Calls whose payload may move by RDMA (docs/architecture/rdma.md), or outside TLS.
#pragma once

#include "net/client_reactors.h"
#include "net/protection.h"
#include "net/rpc.h"

namespace claudefs::net {

namespace detail {
runtime::Task<Result<Reply>> call_any_reactor(Client& client, std::string address, u16 method, Buffer body,
                                              Buffer payload, runtime::Duration timeout, u64 bytes,
                                              Protection protection);
template <class R>
runtime::Task<Result<TypedReply<R>>> decode_reply(runtime::Task<Result<Reply>> call) {
  Reply reply = co_await std::move(call);
  R message = co_await wire::decode<R>(reply.body);
  co_return TypedReply<R>{std::move(message), std::move(reply.payload)};
}
}  // namespace detail

// Like call(), but if M has bulk_bytes(), any reactor of the peer may serve it, and it goes by RDMA if both
// ends can. Without a payload, bulk_bytes() is the size of the reply's, and the handler may run twice.
// `protection` is the least that this payload needs on TCP. A message that needs order may have partition()
// instead.
template <class M>
runtime::Task<Result<TypedReply<typename M::Reply>>> transfer(Client& client, std::string address, M message,
                                                              runtime::Duration timeout, Buffer payload = {},
                                                              Protection protection = Protection::tls) {
  if constexpr (requires { message.bulk_bytes(payload); }) {
    const u64 bytes = message.bulk_bytes(payload);
    return detail::decode_reply<typename M::Reply>(
        detail::call_any_reactor(client, std::move(address), M::kMethod, wire::encode(message),
                                 std::move(payload), timeout, bytes, protection));
  } else if constexpr (requires { message.partition(); }) {
    Client& ordered = to_partition(client, message.partition());
    return call(ordered, std::move(address), std::move(message), timeout, std::move(payload));
  } else {
    return call(client, std::move(address), std::move(message), timeout, std::move(payload));
  }
}

}  // namespace claudefs::net
