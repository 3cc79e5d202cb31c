#include "runtime/kernel_tls.h"

#include <linux/tls.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <atomic>
#include <cerrno>
#include <cstring>

#include "base/log.h"
#include "runtime/detail/tcp_stream.h"

namespace claudefs::runtime {
namespace {

constexpr int kTlsExpectNoPadding = 4;  // TLS_RX_EXPECT_NO_PAD, Linux 6.0

struct {
  bool enabled = false;
  const char* why = "not requested; the option is --kernel-tls";
  std::atomic<u64> connections = 0, fallbacks = 0;
} process_tls;

bool attach_tls(int socket) { return ::setsockopt(socket, IPPROTO_TCP, TCP_ULP, "tls", 3) == 0; }

// One buffer, and the control message that has its record type.
struct TlsMessage {
  explicit TlsMessage(MutableByteSpan bytes) : content{bytes.data(), bytes.size()} {
    header.msg_iov = &content;
    header.msg_iovlen = 1;
    header.msg_control = control;
    header.msg_controllen = sizeof control;
  }
  TlsMessage(const TlsMessage&) = delete;
  cmsghdr* type() { return reinterpret_cast<cmsghdr*>(control); }

  iovec content;
  alignas(cmsghdr) char control[CMSG_SPACE(1)] = {};
  msghdr header{};
};

}  // namespace

void enable_kernel_tls() {
  const detail::Descriptor socket(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
  // Only the module itself objects that the socket is not connected.
  process_tls.enabled = attach_tls(socket.get()) || errno == ENOTCONN;
  process_tls.why = process_tls.enabled ? "the kernel encrypts cluster connections"
                                        : "the kernel has no tls module; run `modprobe tls` and restart";
  if (process_tls.enabled)
    log::info("net", "kernel TLS is on");
  else
    log::warn("net", "kernel TLS is off, so this process encrypts", {log::kv("why", process_tls.why)});
}

bool is_kernel_tls_enabled() { return process_tls.enabled; }

KernelTlsStatus kernel_tls_status() {
  KernelTlsStatus out{process_tls.enabled, process_tls.why, process_tls.connections, process_tls.fallbacks};
  if (out.connections == 0 && out.fallbacks != 0) {
    out.on = false;
    out.why = "the kernel has refused every connection; the log says why";
  }
  return out;
}

void count_kernel_tls_connection(const Result<void>& outcome) {
  if (outcome)
    ++process_tls.connections;
  else if (process_tls.fallbacks++ == 0)
    log::warn("net", "kernel TLS refused a connection, so this process encrypts it",
              {log::kv("error", outcome.error().text)});
}

namespace detail {

Result<void> TcpStream::set_key(TlsDirection direction, ByteSpan key, ByteSpan iv) {
  CFS_CHECK(key.size() == kKeyBytes && iv.size() == kIvBytes);
  const int socket = state_->socket.get();
  if (!state_->kernel_tls && !attach_tls(socket)) return fail_transport(errno, "attach kernel TLS");
  state_->kernel_tls = true;
  tls12_crypto_info_aes_gcm_128 crypto{};
  crypto.info = {TLS_1_3_VERSION, TLS_CIPHER_AES_GCM_128};
  std::memcpy(crypto.key, key.data(), sizeof crypto.key);
  std::memcpy(crypto.salt, iv.data(), sizeof crypto.salt);
  std::memcpy(crypto.iv, iv.data() + sizeof crypto.salt, sizeof crypto.iv);
  const bool sends = direction == TlsDirection::send;
  const int status = ::setsockopt(socket, SOL_TLS, sends ? TLS_TX : TLS_RX, &crypto, sizeof crypto);
  ::explicit_bzero(&crypto, sizeof crypto);
  if (status != 0) return fail_transport(errno, "give the kernel a TLS key");
  // Lets the kernel decrypt directly into the reader's buffer.
  const int on = 1;
  if (!sends) (void)::setsockopt(socket, SOL_TLS, kTlsExpectNoPadding, &on, sizeof on);
  return {};
}

Task<Result<KernelTlsSocket::Received>> TcpStream::receive_from(std::shared_ptr<State> state,
                                                                MutableByteSpan into) {
  while (!state->closed) {
    if (!state->armed_) state->watch_peer();  // the stream has moved
    TlsMessage message(into);
    const int got = co_await state->loop->submit(
        [&](io_uring_sqe* sqe) { io_uring_prep_recvmsg(sqe, state->socket.get(), &message.header, 0); });
    if (state->closed || got == -EINTR || got == -EAGAIN) continue;
    if (got < 0) co_return fail_transport(-got, "read from " + state->peer);
    Received out{.bytes = static_cast<std::size_t>(got)};
    if (message.type()->cmsg_level == SOL_TLS) out.type = TlsRecordType{*CMSG_DATA(message.type())};
    co_return out;
  }
  co_return fail(why_closed(*state));
}

Task<Result<void>> TcpStream::send_record_to(std::shared_ptr<State> state, TlsRecordType type,
                                             Buffer content) {
  for (MutableByteSpan left = content.mutable_span(); !left.empty();) {
    if (state->closed) co_return fail(why_closed(*state));
    TlsMessage message(left);
    message.type()->cmsg_level = SOL_TLS;
    message.type()->cmsg_type = TLS_SET_RECORD_TYPE;
    message.type()->cmsg_len = CMSG_LEN(1);
    *CMSG_DATA(message.type()) = static_cast<u8>(type);
    const int sent = co_await state->loop->submit([&](io_uring_sqe* sqe) {
      io_uring_prep_sendmsg(sqe, state->socket.get(), &message.header, MSG_NOSIGNAL);
    });
    if (sent == -EINTR || sent == -EAGAIN) continue;
    if (sent < 0) co_return fail_transport(-sent, "write to " + state->peer);
    left = left.subspan(static_cast<std::size_t>(sent));
  }
  co_return Result<void>();
}

}  // namespace detail
}  // namespace claudefs::runtime
