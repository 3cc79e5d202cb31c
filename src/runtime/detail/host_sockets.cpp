#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/un.h>

#include <array>
#include <cerrno>
#include <cstring>

#include "runtime/detail/descriptor.h"
#include "runtime/detail/network.h"

namespace claudefs::runtime::detail {
namespace {

class UdpSocket final : public DatagramSocket {
 public:
  UdpSocket(UringLoop& loop, Descriptor socket) : loop_(loop), socket_(std::move(socket)) {}

  Task<std::optional<Datagram>> receive() override {
    while (!closed_) {
      (void)co_await loop_.submit(
          [&](io_uring_sqe* sqe) { io_uring_prep_poll_add(sqe, socket_.get(), POLLIN); });
      if (closed_) break;
      part_ = {bytes_.data(), bytes_.size()};
      message_.msg_name = &peer_;
      message_.msg_namelen = sizeof peer_;
      message_.msg_iov = &part_;
      message_.msg_iovlen = 1;
      message_.msg_control = control_.data();
      message_.msg_controllen = control_.size();
      const ssize_t got = ::recvmsg(socket_.get(), &message_, 0);
      if (got > 0)
        co_return Datagram{Buffer::copy_of(ByteSpan(bytes_.data(), static_cast<std::size_t>(got))),
                           destination()};
    }
    co_return std::nullopt;
  }

  // The request's packet info selects the source address, which matters for floating addresses.
  void reply(ByteSpan bytes) override {
    part_ = {const_cast<std::byte*>(bytes.data()), bytes.size()};
    (void)::sendmsg(socket_.get(), &message_, MSG_NOSIGNAL);
  }

  void close() override {
    closed_ = true;
    ::shutdown(socket_.get(), SHUT_RDWR);  // wakes the poll, although the socket is not connected
  }

 private:
  std::string destination() const {
    const cmsghdr* const info = CMSG_FIRSTHDR(&message_);
    if (info == nullptr) return {};
    SocketAddress at;
    at.storage.ss_family = info->cmsg_level == IPPROTO_IP ? AF_INET : AF_INET6;
    if (info->cmsg_level == IPPROTO_IP)
      std::memcpy(&reinterpret_cast<sockaddr_in&>(at.storage).sin_addr,
                  CMSG_DATA(info) + offsetof(in_pktinfo, ipi_spec_dst), sizeof(in_addr));
    else
      std::memcpy(&reinterpret_cast<sockaddr_in6&>(at.storage).sin6_addr, CMSG_DATA(info), sizeof(in6_addr));
    return to_text(at);
  }

  UringLoop& loop_;
  Descriptor socket_;
  bool closed_ = false;
  msghdr message_{};
  iovec part_{};
  sockaddr_storage peer_{};
  alignas(cmsghdr) std::array<std::byte, CMSG_SPACE(sizeof(in6_pktinfo))> control_{};
  std::array<std::byte, 2048> bytes_{};
};

}  // namespace

Result<std::unique_ptr<DatagramSocket>> UringNetwork::listen_udp(std::string numeric_address) {
  TRY_ASSIGN(const HostPort asked, parse_host_port(numeric_address));
  const std::vector<SocketAddress> known = known_addresses(asked);
  if (known.empty()) return fail(Errc::invalid_argument, numeric_address + " is not a numeric address");
  const SocketAddress& at = known.front();
  const bool v4 = at.storage.ss_family == AF_INET;
  Descriptor socket(::socket(at.storage.ss_family, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
  const int on = 1;
  if (!socket ||
      ::setsockopt(socket.get(), v4 ? IPPROTO_IP : IPPROTO_IPV6, v4 ? IP_PKTINFO : IPV6_RECVPKTINFO, &on,
                   sizeof on) < 0 ||
      ::bind(socket.get(), at.get(), at.size) < 0)
    return fail_errno(errno, "listen on UDP " + numeric_address);
  return std::make_unique<UdpSocket>(loop_, std::move(socket));
}

Task<Result<std::unique_ptr<Stream>>> UringNetwork::connect_unix(std::string path) {
  SocketAddress to;
  auto& local = reinterpret_cast<sockaddr_un&>(to.storage);
  if (path.size() >= sizeof local.sun_path) co_return fail(Errc::name_too_long, path);
  local.sun_family = AF_UNIX;
  path.copy(local.sun_path, path.size());
  to.size = sizeof local;
  auto stream = co_await connect_one(to, loop_.now() + std::chrono::seconds(5)).result();
  if (!stream) co_return fail(stream.error().code, "cannot connect to " + path);
  co_return stream;
}

}  // namespace claudefs::runtime::detail
