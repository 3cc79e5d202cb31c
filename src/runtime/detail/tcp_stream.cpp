#include "runtime/detail/tcp_stream.h"

#include <fmt/format.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <cerrno>

#include "runtime/detail/iovecs.h"
#include "runtime/io_reactor.h"
#include "runtime/rounds.h"

namespace claudefs::runtime::detail {
namespace {

// Small requests must not wait for an acknowledgement. If a peer vanishes while the connection is idle, TCP
// notices it after 25 s; State::fire() notices other cases. All of this is best effort. TCP_USER_TIMEOUT is
// not set, because it would also end connections to a living peer that reads nothing for a while.
void tune(int socket) {
  const auto set = [socket](int level, int option, int value) {
    (void)::setsockopt(socket, level, option, &value, sizeof value);
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, 10);
  set(IPPROTO_TCP, TCP_KEEPINTVL, 5);
  set(IPPROTO_TCP, TCP_KEEPCNT, 3);
}

// Nothing was sent then: after a partial send, the result is its length.
bool is_zero_copy_refusal(int result) {
  return result == -ENOMEM || result == -ENOBUFS || result == -EOPNOTSUPP || result == -EINVAL ||
         result == -EMSGSIZE;
}

}  // namespace

TcpStream::State::State(UringLoop& l, Descriptor s, std::string p)
    : loop(&l), socket(std::move(s)), peer(std::move(p)) {
  watch_peer();
}
TcpStream::State::~State() {
  if (armed_) loop->disarm(*this);
}

void TcpStream::State::fire() {
  if (closed) return;
  tcp_info about{};
  socklen_t size = sizeof about;
  if (::getsockopt(socket.get(), IPPROTO_TCP, TCP_INFO, &about, &size) == 0) {
    const bool unanswered = about.tcpi_retransmits != 0 || about.tcpi_probes != 0;
    peer_gone = pulse.is_gone(unanswered, std::chrono::milliseconds(about.tcpi_last_ack_recv));
  }
  if (peer_gone) return shut();
  watch_peer();
}

void TcpStream::State::watch_peer() {
  due = next_round(loop->now(), PeerPulse::kLookEvery + kRoundsBeginEvery);  // one wakeup for many streams
  loop->arm(*this);
}

void TcpStream::State::shut() {
  if (std::exchange(closed, true)) return;
  ::shutdown(socket.get(), SHUT_RDWR);  // wakes a read and a write that are under way
}

Error TcpStream::why_closed(const State& state) {
  return {Errc::connection_lost, state.peer + (state.peer_gone ? ": its machine does not answer any more"
                                                               : ": closed on this side")};
}

TcpStream::TcpStream(UringLoop& loop, Descriptor socket, std::string peer)
    : state_(std::make_shared<State>(loop, std::move(socket), std::move(peer))) {
  tune(state_->socket.get());
}

std::string TcpStream::peer() const { return state_->peer; }
std::string TcpStream::local() const {
  SocketAddress at;
  at.size = sizeof at.storage;
  return ::getsockname(state_->socket.get(), at.get(), &at.size) == 0 ? to_text(at) : std::string();
}

void TcpStream::close() { state_->shut(); }

bool TcpStream::move_to(IoReactor& reactor) {
  CFS_CHECK(state_.use_count() == 1);
  state_->loop->disarm(*state_);
  state_->loop = &dynamic_cast<UringLoop&>(reactor.executor());
  return true;
}

Task<Result<std::size_t>> TcpStream::read(MutableByteSpan into) { return read_from(state_, into); }
Task<Result<void>> TcpStream::write(std::vector<Buffer> pieces) {
  return write_to(state_, std::move(pieces));
}

Task<Result<std::size_t>> TcpStream::read_from(std::shared_ptr<State> state, MutableByteSpan into) {
  if (into.empty()) co_return std::size_t{0};
  for (;;) {
    if (state->closed) break;
    if (!state->armed_) state->watch_peer();  // the stream has moved
    const int got = co_await state->loop->submit([&](io_uring_sqe* sqe) {
      io_uring_prep_recv(sqe, state->socket.get(), into.data(), into.size(), 0);
    });
    if (state->closed) break;
    if (got == -EINTR || got == -EAGAIN) continue;
    if (got < 0) co_return fail_transport(-got, "read from " + state->peer);
    co_return static_cast<std::size_t>(got);
  }
  co_return fail(why_closed(*state));
}

Task<Result<void>> TcpStream::write_to(std::shared_ptr<State> state, std::vector<Buffer> pieces) {
  PendingPieces pending(pieces);
  while (!pending.empty()) {
    if (state->closed) co_return fail(why_closed(*state));
    msghdr message{};
    message.msg_iov = pending.data();
    message.msg_iovlen = pending.count();
    // MSG_WAITALL: after a partial send the kernel goes on by itself. Kernel TLS rejects the flag.
    const unsigned flags = MSG_NOSIGNAL | (state->kernel_tls ? 0 : MSG_WAITALL);
    int sent = 0;
    if (!state->kernel_tls && state->loop->has_zero_copy() && state->zero_copy->applies_to(message)) {
      ZeroCopySends::Send send{pieces, state->zero_copy};
      sent = co_await state->loop->send_zero_copy(state->socket.get(), message, flags, std::move(send));
      if (is_zero_copy_refusal(sent)) {
        state->zero_copy->fall_back();
        continue;
      }
    } else {
      sent = co_await state->loop->submit(
          [&](io_uring_sqe* sqe) { io_uring_prep_sendmsg(sqe, state->socket.get(), &message, flags); });
    }
    if (sent == -EINTR || sent == -EAGAIN) continue;
    if (sent < 0 && state->closed) co_return fail(why_closed(*state));
    if (sent < 0) co_return fail_transport(-sent, "write to " + state->peer);
    pending.advance(static_cast<std::size_t>(sent));
  }
  co_return Result<void>();
}

}  // namespace claudefs::runtime::detail
