// UDP and Unix sockets, which only the Network of a real process has.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "runtime/env.h"

namespace claudefs::runtime {

struct Datagram {
  Buffer bytes;
  std::string local;  // the address that it was sent to, with port 0
};

// For one task, which answers short requests in turn.
class DatagramSocket {
 public:
  virtual ~DatagramSocket() = default;
  virtual Task<std::optional<Datagram>> receive() = 0;  // nothing: closed
  // Answers the last datagram from the address that it was sent to. Best effort.
  virtual void reply(ByteSpan bytes) = 0;
  virtual void close() = 0;
};

class HostSockets {
 public:
  virtual ~HostSockets() = default;
  virtual Result<std::unique_ptr<DatagramSocket>> listen_udp(std::string numeric_address) = 0;
  virtual Task<Result<std::unique_ptr<Stream>>> connect_unix(std::string path) = 0;
};

}  // namespace claudefs::runtime
