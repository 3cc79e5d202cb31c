// Runs the connections of one reactor: sockets, TLS and framing. The Handler and the streams of its responses
// stay on the main reactor.
#pragma once

#include <atomic>
#include <map>

#include "http/detail/connection.h"
#include "runtime/owner.h"
#include "runtime/per_reactor.h"

namespace claudefs::http::detail {

// Names a connection on any reactor.
struct Ticket {
  unsigned reactor = 0;
  std::atomic<runtime::Instant> waiting_since{runtime::Instant::never()};  // for bytes of its peer
  std::atomic<bool> is_closed = false;  // for a connection that is still on its way to its reactor
};
using TicketPtr = std::shared_ptr<Ticket>;

class Worker {
 public:
  // The main reactor's.
  Worker(runtime::Env& env, const ServerOptions& options, Handler handler, FurtherHandler further);
  Worker(runtime::Env& env, Limits limits, FurtherHandler further, runtime::PerReactor<Worker> all);
  Worker(const Worker&) = delete;
  ~Worker();

  // These are for the main reactor's. hand_over() ends when the connection has.
  runtime::Task<void> hand_over(TicketPtr ticket, std::unique_ptr<runtime::Stream> stream,
                                std::shared_ptr<const net::TlsServer> tls);
  enum class When : u8 { now, idle };
  void close(const TicketPtr& ticket, When when);

 private:
  struct Open {
    Connection* connection = nullptr;
    BodyStream body;                          // of the request, while its handler runs
    std::shared_ptr<runtime::Mutex> reading;  // held during a call of `body`
    u64 body_bytes = 0;                       // that the handler has got
  };
  // On the connection's reactor.
  runtime::Task<Result<void>> serve(TicketPtr ticket, std::unique_ptr<runtime::Stream> stream,
                                    std::shared_ptr<const net::TlsServer> tls);
  runtime::Task<Response> ask_main(TicketPtr ticket, Request request);
  runtime::Task<Result<Buffer>> read_body(TicketPtr ticket);
  // On the main reactor, for a connection of another.
  runtime::Task<Result<Response>> handle(TicketPtr ticket, Request request);
  runtime::Task<Result<Buffer>> next_of_response(TicketPtr ticket);

  runtime::Env& env_;
  const runtime::Owner owner_{env_};
  const bool is_main_;
  ServerOptions options_;
  const Handler handler_;
  const FurtherHandler further_;
  std::map<TicketPtr, Open> open_;
  std::map<TicketPtr, BodyStream> responses_;
  runtime::PerReactor<Worker> all_;
};

}  // namespace claudefs::http::detail
