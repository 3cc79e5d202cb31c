// A server that runs on all reactors of a process: docs/formats/rpc.md#reactors.
//
// Each reactor has its own Dispatcher, MethodTable and Server. A request is served by the reactor that its
// route names; otherwise where it arrives, if that table has the method; otherwise by the main reactor.
// Rights and interceptors apply where it is served.
#pragma once

#include "net/partition.h"
#include "net/rpc.h"

namespace claudefs::net {

// What the dispatchers of a process share. Call it on the main reactor; it starts the others.
// Errors: unavailable, if the system refuses a thread.
class ServerGroup;
Result<std::shared_ptr<ServerGroup>> make_server_group(runtime::Env& env);

class Dispatcher {
 public:
  // Call it on the reactor of `env`. `methods` must outlive the server.
  static std::shared_ptr<Dispatcher> create(runtime::Env& env, std::shared_ptr<ServerGroup> group,
                                            const MethodTable& methods);
  virtual ~Dispatcher() = default;

  // Returns the partition that a request is for, or nothing. Its body is not trusted. Register it on the main
  // reactor, which needs no handler for that, and on each reactor with a handler.
  using Route = std::function<std::optional<Partition>(const Request&)>;
  virtual void route(u16 method, Route route) = 0;

  // Runs `handler` on `reactor`, which may be this one; without it, that reactor's handler of the method. The
  // handler's Request::channel belongs to that reactor, and is the same for all requests of one connection.
  // One reactor's forwards to another start in the order in which they were awaited. Errors: those of the
  // handler; unavailable if that reactor has no running server.
  virtual runtime::Task<Result<Reply>> forward(unsigned reactor, Request request,
                                               MethodTable::Handler handler = {}) = 0;

  // For each further reactor, before listen(). The server gets its connections from the main one.
  virtual std::unique_ptr<Server> attach(Identity self, Limits limits = {}) = 0;
  // For the main reactor. This server's connections(), connections_of() and override_rights() cover all
  // reactors. stop() and stats() are each server's own.
  virtual Result<std::unique_ptr<Server>> listen(std::string address, Identity self, Limits limits = {}) = 0;
};

}  // namespace claudefs::net
