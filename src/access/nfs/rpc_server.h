// Answers calls of ONC RPC programs over TCP.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "access/nfs/rpc.h"
#include "runtime/env.h"
#include "runtime/host_sockets.h"
#include "runtime/kerberos.h"
#include "runtime/scope.h"

namespace claudefs::access::nfs {

namespace detail {
class GssCalls;
struct GssCall;
class RecordStreams;
}  // namespace detail

// Hears of connections.
class ConnectionWatch {
 public:
  virtual ~ConnectionWatch() = default;
  virtual void connected(const std::string& at, const std::string& client) = 0;
  virtual void disconnected(const std::string& at, const std::string& client) = 0;
};

struct RpcServerOptions {
  std::size_t record_most = (1 << 20) + (64 << 10);  // the largest write, and its head
  std::size_t calls_at_once = 64;                    // of one connection; then it is not read for a while
  std::size_t connections = 10'000;
  // Of one client that does not take its answers: when so many bytes wait, no more of its calls are read.
  std::size_t answers_most = 4 << 20;
  runtime::Duration answer_within = std::chrono::minutes(1);  // then its connection is ended
  const runtime::Kerberos* kerberos = nullptr;                // for clients that use it; outlives the server
  ConnectionWatch* watch = nullptr;                           // outlives the server
  FurtherProgram further = nullptr;  // gets no calls with Kerberos; its calls are not in the stats
};
struct RpcServerStats {
  u64 calls = 0;
  u64 malformed = 0;
  u64 connections = 0;  // now
};

class RpcServer {
 public:
  // `env` and the programs outlive it.
  RpcServer(runtime::Env& env, std::vector<Program*> programs, RpcServerOptions options = {});
  ~RpcServer();
  // Serves until stop(). May be called with several listeners.
  void serve(std::unique_ptr<runtime::Listener> listener);
  // The same over UDP, one call at a time: for the port mapper. Call it once at most.
  void serve(std::unique_ptr<runtime::DatagramSocket> socket);
  // Waits for the calls under way.
  runtime::Task<void> stop();
  const RpcServerStats& stats() const { return stats_; }

 private:
  struct Connection;
  runtime::Task<void> serve_datagrams();
  runtime::Task<void> accept(std::shared_ptr<runtime::Listener> listener);
  runtime::Task<void> serve_connection(std::shared_ptr<Connection> connection,
                                       std::unique_ptr<runtime::Stream> stream);
  runtime::Task<void> read(std::shared_ptr<Connection> connection);
  runtime::Task<void> answer(std::shared_ptr<Connection> connection, Call call,
                             runtime::Semaphore::Permit permit);
  runtime::Task<void> answer_secured(std::shared_ptr<Connection> connection, detail::GssCall call,
                                     runtime::Semaphore::Permit permit);
  runtime::Task<void> send(std::shared_ptr<Connection> connection, std::vector<Buffer> message);
  runtime::Task<void> send_if_there(std::shared_ptr<Connection> connection, std::vector<Buffer> message);
  runtime::Task<Answer> ask_program(Call call);

  runtime::Env& env_;
  std::vector<Program*> programs_;
  RpcServerOptions options_;
  RpcServerStats stats_;
  std::unique_ptr<detail::RecordStreams> streams_;
  std::vector<std::shared_ptr<runtime::Listener>> listeners_;
  std::map<u64, std::shared_ptr<Connection>> connections_;  // by number; until their last call has ended
  std::unique_ptr<runtime::DatagramSocket> datagrams_;
  u64 last_connection_ = 0;
  std::unique_ptr<detail::GssCalls> secured_;  // nothing: without Kerberos
  runtime::Scope scope_;
};

}  // namespace claudefs::access::nfs
