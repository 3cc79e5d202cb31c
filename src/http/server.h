// An HTTP/1.1 server over runtime::Env: keep-alive, streamed bodies, limits, timeouts and TLS.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "http/message.h"
#include "net/tls_server.h"
#include "runtime/env.h"

namespace claudefs::http {

struct Limits {
  // At the limit, a new connection replaces the one that has waited longest for its peer.
  std::size_t connections = 256;
  std::size_t header_bytes = 32u << 10;
  u64 body_bytes = 64u << 10;
  runtime::Duration idle_timeout = std::chrono::seconds(75);    // between requests
  runtime::Duration header_timeout = std::chrono::seconds(10);  // for the TLS handshake and a whole header
  runtime::Duration io_timeout = std::chrono::seconds(30);      // for each piece of a body, in or out
  // Bytes a second. A request body that falls `io_timeout` behind this rate is cut off. 0: no minimum.
  u64 min_body_rate = 0;
};

struct ServerOptions {
  std::string address;                        // HOST:PORT
  std::shared_ptr<const net::TlsServer> tls;  // nullptr: plain HTTP
  Limits limits;
  // Told when reading a header fails, as it does after a failed TLS handshake. May be empty.
  std::function<void(const std::string& peer, const Error&)> on_read_error;
  // From three reactors, the further ones run the connections. The handler stays on the main one.
  bool uses_all_reactors = false;
};

using Handler = std::function<runtime::Task<Response>(Request)>;
// Runs first, on a further reactor, and is copied to each. If it returns nothing, the Handler gets the
// request.
using FurtherHandler = std::function<runtime::Task<std::optional<Response>>(runtime::Env&, const Request&)>;

class Server {
 public:
  // Errors: those of runtime::Network::listen.
  static Result<std::unique_ptr<Server>> start(runtime::Env& env, ServerOptions options, Handler handler);
  static Result<std::unique_ptr<Server>> start(runtime::Env& env, ServerOptions options, Handler handler,
                                               FurtherHandler further);
  virtual ~Server() = default;
  // Connections that were made with other settings take no further request.
  virtual void set_tls(std::shared_ptr<const net::TlsServer> tls) = 0;
  virtual std::string address() const = 0;
  // Closes all connections, and waits for running handlers.
  virtual runtime::Task<void> stop() = 0;
};

}  // namespace claudefs::http
