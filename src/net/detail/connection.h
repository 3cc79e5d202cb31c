// One connection: a reader, a writer, and the calls under way in both directions.
//
// The reader and the writer run on the connection's own Scope, and never own the connection. Handlers run on
// the scope of the Server or Client, and share the connection, as the frames of callers do. So the last owner
// is never a frame that the connection's destructor would destroy.
#pragma once

#include <atomic>

#include "net/detail/call_table.h"
#include "net/detail/connection_plan.h"
#include "net/detail/frame_reader.h"
#include "net/detail/handshake.h"
#include "net/detail/node_book.h"
#include "net/detail/reactor_dispatcher.h"
#include "net/detail/send_queue.h"
#include "net/link.h"
#include "net/rpc.h"
#include "net/server_control.h"
#include "net/stats.h"

namespace claudefs::net::detail {

// Null without TLS.
Result<std::shared_ptr<const TlsSettings>> tls_of(const Identity& self);

// What all connections of a Server or Client share.
struct Context {
  Context(runtime::Env& env, Identity self, const MethodTable* methods, Limits limits,
          Result<std::shared_ptr<const TlsSettings>> tls);
  bool speaks_tls() const { return self.tls != Identity::Tls::off; }
  // May speak without TLS to a peer that proves that it knows the secret.
  bool speaks_plain() const {
    return self.tls != Identity::Tls::required && !self.secret.empty() && !(self.tls_only && self.tls_only());
  }
  Birth birth() const { return self.birth ? self.birth() : first_birth->load(); }
  ConnectionPlan& current_plan();

  runtime::Env& env;
  Identity self;
  // That a node has said to any client of one factory.
  std::shared_ptr<std::atomic<Birth>> first_birth = std::make_shared<std::atomic<Birth>>(Birth::none);
  const MethodTable* methods;  // null: no request is answered
  Limits limits;
  Stats stats;
  Result<std::shared_ptr<const TlsSettings>> tls;
  runtime::Published<ClientRights> rights;  // see override_rights()
  LinkAcceptor accept_link;
  MethodTable transport_methods;                  // that a server answers besides `methods`
  std::shared_ptr<ReactorDispatcher> dispatcher;  // of a server
  std::vector<std::string> extra_addresses;       // likewise
  std::shared_ptr<NodeBook> book;                 // of a client; one for all of a factory
  ConnectionPlan plan;
};

// What a hello has settled.
struct Terms {
  NodeId peer{};
  std::shared_ptr<const Subject> subject;  // what a certificate has proved; without TLS, the secret
  WallTime certificate_ends{};
  bool uses_tls = false;
  bool uses_next_authority = false;
  TlsStream* bypass = nullptr;  // the stream, while both sides offer payloads outside TLS
  Birth said_birth = Birth::none;
  Birth peer_birth = Birth::none;
  std::string peer_release;
  u32 peer_reads = 1;
  u32 peer_client_level = 0;
  unsigned peer_reactors = 1;
  bool peer_is_crowded = false;
  std::vector<std::string> peer_addresses;
  bool bulk = false;
  std::optional<Partition> partition;
  std::string local_address;  // on the server's side
};

// A stream after its hello, which may move to another reactor.
struct Greeted {
  std::unique_ptr<runtime::Stream> stream;
  Terms terms;
  FrameReader reader;
  std::unique_ptr<ServerGroup::Listing> listing;
};

// Returns never() for a time-out that is so long that it means none.
inline runtime::Instant deadline_after(runtime::Executor& executor, runtime::Duration timeout) {
  constexpr runtime::Duration kEndless = std::chrono::hours(24 * 365);
  return timeout >= kEndless ? runtime::Instant::never() : executor.now() + timeout;
}

class Connection final : public ProxiedChannel, public std::enable_shared_from_this<Connection> {
 public:
  // Requests of the peer run on `handlers`.
  Connection(std::shared_ptr<Context> context, std::unique_ptr<runtime::Stream> stream, Side side,
             runtime::Scope& handlers);
  ~Connection() override;

  // For the side that has dialled.
  struct Dialled {
    NodeId expected{};  // the only node that it will talk to; 0: any node
    bool tls = false;
    bool bulk = false;
    std::optional<Partition> partition = {};
  };
  // Exchanges hellos, then starts to read and write. On an error the connection is closed. Errors: those of
  // TlsStream::shake_hands, and wrong_version, wrong_cluster, wrong_node, access_denied.
  runtime::Task<Result<void>> open(Dialled dialled);
  // Exchanges hellos, and gives up the stream. The connection never opens.
  runtime::Task<Result<Greeted>> greet(Dialled dialled);
  // Opens a new connection over a stream that another one has greeted.
  void resume(Terms terms, FrameReader reader);
  bool is_open() const { return state_ == State::open; }
  // Returns when the connection is closed and none of its tasks runs any more.
  runtime::Task<void> ended();
  // Makes every call under way fail with `why`. If the connection was closed before, the first reason stays.
  void close(Error why);
  // Closes the connection and answers no more requests, because its owner is about to go.
  void abandon();
  const Error& closed_why() const { return why_; }
  NodeId peer() const { return terms_.peer; }
  bool is_bulk() const { return terms_.bulk; }
  const Terms& terms() const { return terms_; }
  std::size_t calls_in_flight() const { return calls_.size(); }
  bool is_quiet() const { return calls_.size() == 0 && serving_ == 0 && queue_.waiting_bytes() == 0; }
  // Returns true after one or two `period`s without a frame; false when the connection is closed.
  runtime::Task<bool> wait_until_idle(runtime::Duration period);
  // Both ends have a read under way, whose large buffer they can free only when it returns.
  void ping() { send(FrameType::ping, 0, 0, 0, {}, {}); }
  std::size_t buffer_bytes() const;  // that it keeps between frames, without OpenSSL's
  // Fails if the hello holds no longer: the cluster requires TLS now, or has a format that the other node
  // does not read, or this process has a birth now that the other one may not have.
  Result<void> check_welcome() const;

  // Fails with unavailable if the call was surely not sent. The caller's frame shares the connection.
  static runtime::Task<Result<Reply>> call_until(std::shared_ptr<Connection> self, u16 method, Buffer body,
                                                 Buffer payload, runtime::Instant deadline);
  runtime::Task<Result<Reply>> call(u16 method, Buffer body, Buffer payload,
                                    runtime::Duration timeout) override;
  // The same without tracing. `protection`: see FrameHeader. It is `tls` unless both sides support others.
  static runtime::Task<Result<Reply>> exchange(std::shared_ptr<Connection> self, u16 method, Buffer body,
                                               Buffer payload, runtime::Instant deadline,
                                               Protection protection = Protection::tls);
  std::string peer_address() const override { return stream_->peer(); }
  // Sends one way: returns when the message is queued.
  static runtime::Task<Result<void>> send_until(std::shared_ptr<Connection> self, u16 method, Buffer body,
                                                runtime::Instant deadline);

 private:
  enum class State : u8 { hello, open, closed };
  // Closes a connection whose peer is silent.
  struct Watch final : runtime::TimerNode {
    explicit Watch(Connection& c) : of(c) {}
    void fire() override { of.watch(); }
    Connection& of;
  };

  runtime::Task<Result<void>> exchange_hellos(Dialled dialled);
  runtime::Task<Result<void>> hello_as_client(Dialled dialled);
  runtime::Task<Result<void>> hello_as_server();
  runtime::Task<Result<bool>> comes_with_tls();
  runtime::Task<Result<void>> begin_tls(Buffer received);
  // Is the peer's certificate still believed? Errors: access_denied
  Result<void> check_certificate() const;
  void update_rights();
  runtime::Task<Result<void>> check_peer(Hello theirs);
  Hello make_hello();
  Result<void> check_birth(const Hello& theirs);
  runtime::Task<Result<Frame>> read_hello(u16 step);
  runtime::Task<Result<void>> write_hello(u16 step, Buffer body);
  runtime::Task<void> refuse(Error why);

  void begin();
  runtime::Task<Result<void>> write_queued();
  runtime::Task<void> read_loop();
  runtime::Task<void> write_loop();
  void dispatch(Frame frame);
  void answer_call(const Frame& frame, Result<Reply> answer);
  void start_handler(Frame frame);
  static runtime::Task<void> serve(std::shared_ptr<Connection> self, const MethodTable::Row* row, u64 call,
                                   Request request, bool traced, Protection reply_protection);
  runtime::Task<Result<Reply>> handle_traced(const MethodTable::Row* row, Request request);
  static runtime::Task<Result<Reply>> call_traced(std::shared_ptr<Connection> self, u16 method, Buffer body,
                                                  Buffer payload, runtime::Instant deadline);
  void send(FrameType type, u64 call, u16 method, u32 deadline_ms, const Buffer& body, const Buffer& payload,
            Protection protection = Protection::tls);
  void send_error(u64 call, u16 method, const Error& error);
  bool crowded() const { return queue_.waiting_bytes() >= context_->limits.queued_bytes; }
  void note_traffic(std::size_t bytes);
  void arm_watch(runtime::Duration in);
  void watch();

  std::shared_ptr<Context> context_;
  runtime::Executor& executor_;
  std::unique_ptr<runtime::Stream> stream_;
  Side side_;
  State state_ = State::hello;
  Error why_;
  Terms terms_;
  runtime::Scope* handlers_;
  FrameReader reader_;
  SendQueue queue_;
  CallTable calls_;
  std::size_t serving_ = 0;
  bool used_ = false;   // since wait_until_idle() last looked
  bool heard_ = false;  // since the watch last fired
  unsigned silent_ticks_ = 0;
  bool is_lean_ = true;  // it has little traffic, and so small buffers
  runtime::Instant counted_until_{INT64_MIN}, busy_until_{INT64_MIN};
  std::size_t counted_bytes_ = 0;
  Watch watch_;
  runtime::Condition wake_writer_;
  runtime::Condition room_;  // the queue has room again, or the connection is closed
  runtime::Condition closed_;
  runtime::Scope io_;  // last, so that its frames are destroyed first
};

}  // namespace claudefs::net::detail
