// RPC in both directions over a given stream, with mutual TLS from a shared secret. For other sites.
#pragma once

#include "net/rpc.h"

namespace claudefs::net {

// Its destruction closes the stream and destroys running handlers.
class Link : public Channel {
 public:
  // `methods` must outlive it. Exactly one end has `initiates`.
  static runtime::Task<Result<std::unique_ptr<Link>>> open(runtime::Env* env,
                                                           std::unique_ptr<runtime::Stream> stream,
                                                           std::string secret, const MethodTable* methods,
                                                           bool initiates);
  virtual bool is_open() const = 0;
};

inline constexpr std::byte kLinkFirstByte{'S'};
using LinkAcceptor = std::function<void(std::unique_ptr<runtime::Stream> stream, Buffer received)>;
// The server hands over connections that begin with kLinkFirstByte.
void divert_links(Server& server, LinkAcceptor accept);

}  // namespace claudefs::net
