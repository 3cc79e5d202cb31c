// One TCP connection.
#pragma once

#include "runtime/detail/descriptor.h"
#include "runtime/detail/peer_pulse.h"
#include "runtime/detail/uring_loop.h"
#include "runtime/env.h"
#include "runtime/kernel_tls.h"

namespace claudefs::runtime::detail {

class TcpStream final : public Stream, public KernelTlsSocket {
 public:
  TcpStream(UringLoop& loop, Descriptor socket, std::string peer);
  ~TcpStream() override { close(); }
  Task<Result<std::size_t>> read(MutableByteSpan into) override;
  Task<Result<void>> write(std::vector<Buffer> pieces) override;
  void close() override;
  std::string peer() const override;
  std::string local() const override;
  bool move_to(IoReactor& reactor) override;

  // kernel_tls.cpp
  Result<void> set_key(TlsDirection direction, ByteSpan key, ByteSpan iv) override;
  Task<Result<Received>> receive(MutableByteSpan into) override { return receive_from(state_, into); }
  Task<Result<void>> send_record(TlsRecordType type, Buffer content) override {
    return send_record_to(state_, type, std::move(content));
  }

 private:
  // The tasks under way share this. They end after the stream, with connection_lost.
  struct State final : TimerNode {
    State(UringLoop& l, Descriptor s, std::string p);
    ~State() override;
    void fire() override;  // checks whether the peer is still there
    void watch_peer();
    void shut();

    UringLoop* loop;
    Descriptor socket;
    std::string peer;
    PeerPulse pulse;
    std::shared_ptr<ZeroCopyPolicy> zero_copy = std::make_shared<ZeroCopyPolicy>();
    bool closed = false;
    bool peer_gone = false;
    bool kernel_tls = false;
  };
  static Error why_closed(const State& state);
  static Task<Result<std::size_t>> read_from(std::shared_ptr<State> state, MutableByteSpan into);
  static Task<Result<void>> write_to(std::shared_ptr<State> state, std::vector<Buffer> pieces);
  static Task<Result<Received>> receive_from(std::shared_ptr<State> state, MutableByteSpan into);
  static Task<Result<void>> send_record_to(std::shared_ptr<State> state, TlsRecordType type, Buffer content);
  std::shared_ptr<State> state_;
};

// For errors of sockets. A route or firewall gives EINVAL, EACCES or EPERM, which callers must not take for a
// peer's verdict.
inline std::unexpected<Error> fail_transport(int value, std::string_view doing) {
  std::unexpected<Error> failure = fail_errno(value, doing);
  Errc& code = failure.error().code;
  if (!is_retryable(code) && code != Errc::cancelled) code = Errc::unavailable;
  return failure;
}

}  // namespace claudefs::runtime::detail
