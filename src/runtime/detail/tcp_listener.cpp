#include "runtime/detail/tcp_listener.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include <cerrno>

#include "runtime/detail/address.h"
#include "runtime/detail/tcp_stream.h"

namespace claudefs::runtime::detail {

namespace {
// accept(2) also returns errors of the connection that it would return. Those do not concern the listener.
bool is_of_the_connection(int error) {
  switch (error) {
    case EAGAIN:
    case EINTR:
    case ECONNABORTED:
    case ENETDOWN:
    case EPROTO:
    case ENOPROTOOPT:
    case EHOSTDOWN:
    case ENONET:
    case EHOSTUNREACH:
    case EOPNOTSUPP:
    case ENETUNREACH:
    case ETIMEDOUT:
    case EPERM:  // a firewall's rule
      return true;
    default:
      return false;
  }
}

// Returns the descriptor of the connection, or -errno.
int accept_now(int socket, SocketAddress& peer) {
  const int got = ::accept4(socket, peer.get(), &peer.size, SOCK_CLOEXEC);
  return got < 0 ? -errno : got;
}
}  // namespace

Result<std::unique_ptr<Listener>> TcpListener::open(UringLoop& loop, const std::string& address) {
  constexpr int kBacklog = 1024;
  TRY_ASSIGN(const HostPort asked, parse_host_port(address));
  std::vector<SocketAddress> candidates = known_addresses(asked);
  if (candidates.empty()) {
    TRY_ASSIGN(candidates, resolve(asked));  // this blocks, but listeners are opened only at start-up
  }
  SocketAddress& at = candidates.front();
  Descriptor socket(::socket(at.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  if (!socket) return fail_errno(errno, "open a socket to listen on " + address);
  // A restarted server must not wait until the connections of the old process have timed out.
  const int on = 1;
  (void)::setsockopt(socket.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
  if (::bind(socket.get(), at.get(), at.size) < 0 || ::listen(socket.get(), kBacklog) < 0) {
    if (errno != EADDRINUSE) return fail_errno(errno, "listen on " + address);
    return fail(
        Errc::address_in_use,
        fmt::format("listen on {}: another process has this port; stop it ('ss -ltnp sport = :{}' shows "
                    "which) or choose another port",
                    address, asked.port));
  }
  at.size = sizeof at.storage;
  if (::getsockname(socket.get(), at.get(), &at.size) < 0) return fail_errno(errno, "listen on " + address);
  Descriptor watch(::epoll_create1(EPOLL_CLOEXEC));
  epoll_event arrival{.events = EPOLLIN, .data = {}};
  if (!watch || ::epoll_ctl(watch.get(), EPOLL_CTL_ADD, socket.get(), &arrival) < 0)
    return fail_errno(errno, "listen on " + address);
  std::shared_ptr<State> state(new State{loop, std::move(socket), std::move(watch), to_text(at)});
  return std::unique_ptr<Listener>(new TcpListener(std::move(state)));
}

void TcpListener::close() {
  if (std::exchange(state_->closed, true)) return;
  ::shutdown(state_->socket.get(), SHUT_RDWR);  // wakes a waiting accept
}

Task<Result<std::unique_ptr<Stream>>> TcpListener::accept_on(std::shared_ptr<State> state) {
  while (!state->closed) {
    const int waited = co_await state->loop.submit(
        [&](io_uring_sqe* sqe) { io_uring_prep_poll_add(sqe, state->watch.get(), POLLIN); });
    if (state->closed) break;
    SocketAddress peer;
    peer.size = sizeof peer.storage;
    const int got = waited < 0 ? waited : accept_now(state->socket.get(), peer);
    if (got >= 0)
      co_return std::unique_ptr<Stream>(new TcpStream(state->loop, Descriptor(got), to_text(peer)));
    if (is_of_the_connection(-got)) continue;
    co_return fail_errno(-got, "accept on " + state->address);
  }
  co_return fail(Errc::connection_lost, state->address + ": the listener is closed");
}

}  // namespace claudefs::runtime::detail
