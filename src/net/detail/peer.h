// The connection to an address. It is opened when the first caller needs it, for all callers together,
// and again after a loss, with back-off while the address refuses.
//
// The Client and the frames of its callers share it, so they may be destroyed in any order.
#pragma once

#include "net/detail/connection.h"
#include "runtime/backoff.h"

namespace claudefs::net::detail {

class Peer final : public std::enable_shared_from_this<Peer> {
 public:
  Peer(std::shared_ptr<Context> context, std::string address, runtime::Scope* dials,
       runtime::Scope& handlers);

  const std::shared_ptr<Connection>& connection() const { return connection_; }
  bool is_open() const { return connection_ && connection_->is_open() && connection_->check_welcome(); }
  // Connects if necessary, then calls. During the back-off it fails at once with unavailable.
  static runtime::Task<Result<Reply>> call_until(std::shared_ptr<Peer> self, u16 method, Buffer body,
                                                 Buffer payload, runtime::Instant deadline);
  static runtime::Task<Result<void>> send_until(std::shared_ptr<Peer> self, u16 method, Buffer body,
                                                runtime::Instant deadline);
  // The least busy of up to `max` bulk connections. Opens another in the background if all are busy, and
  // returns the main connection until one is open. Requires is_open().
  std::shared_ptr<Connection> bulk_connection(std::size_t max);
  // Another connection like the main one, as a bare stream after its hello. Requires is_open().
  static runtime::Task<Result<std::unique_ptr<runtime::Stream>>> dial_stream(std::shared_ptr<Peer> self);
  void disconnect(const Error& why);
  // From now on a connection to any other node is closed.
  void expect(NodeId node);
  NodeId expected() const { return expected_; }
  // Closes the connection and opens no other. `forget`: the owner is about to go, with its scopes.
  void stop(bool forget);

 private:
  runtime::Task<Result<std::shared_ptr<Connection>>> connected(runtime::Instant deadline);
  void start_dial();
  static runtime::Task<void> dial(std::shared_ptr<Peer> self);
  static runtime::Task<Result<std::shared_ptr<Connection>>> dial_once(std::shared_ptr<Peer> self);
  static runtime::Task<Result<std::shared_ptr<Connection>>> dial_with(std::shared_ptr<Peer> self, bool tls);

  std::shared_ptr<Context> context_;
  runtime::Executor& executor_;
  std::string address_;
  NodeId expected_{};      // 0: any node
  runtime::Scope* dials_;  // null after stop()
  runtime::Scope* handlers_;
  std::shared_ptr<Connection> connection_;
  bool is_bulk_ = false;
  std::vector<std::shared_ptr<Peer>> bulk_;
  std::size_t next_bulk_ = 0;
  bool dialling_ = false;
  runtime::Instant dial_began_{};
  runtime::Instant retry_at_{};
  runtime::Backoff backoff_{std::chrono::milliseconds(50), std::chrono::seconds(1)};
  Error last_error_;
  runtime::Condition dialled_;  // notified when an attempt to connect has ended, whether it succeeded or not
};

// Null unless Client::create() made `client`.
std::shared_ptr<Peer> find_peer(Client& client, const std::string& address);

}  // namespace claudefs::net::detail
