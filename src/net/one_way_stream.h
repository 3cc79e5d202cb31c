// A connection for one-way messages that belongs wholly to another reactor, and so needs nothing of the main
// one.
#pragma once

#include "net/rpc.h"

namespace claudefs::net {

class OneWayStream {
 public:
  // Call it on the main reactor. Only tasks of `reactor` may use or destroy the result. Fails at once with
  // unavailable unless `client` is connected to `address`, and the peer's release accepts more connections.
  static runtime::Task<Result<OneWayStream>> open(Client* client, std::string address,
                                                  runtime::IoReactor* reactor);
  runtime::Task<Result<void>> send(u16 method, const Buffer& body);
  runtime::Task<void> wait_until_closed();
  void close() { stream_->close(); }

 private:
  explicit OneWayStream(std::unique_ptr<runtime::Stream> stream) : stream_(std::move(stream)) {}
  std::unique_ptr<runtime::Stream> stream_;
};

}  // namespace claudefs::net
