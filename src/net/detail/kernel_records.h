// Moves a connection's record layer from OpenSSL to the kernel, and updates its keys there.
#pragma once

#include <array>

#include "net/detail/openssl.h"
#include "runtime/kernel_tls.h"

namespace claudefs::net::detail {

class KernelRecords {
 public:
  // The key log callback of a context: OpenSSL has no other way to export traffic secrets.
  static void capture_secret(const SSL* tls, const char* line);

  // Create it before the handshake.
  KernelRecords(runtime::KernelTlsSocket& socket, SSL* tls);
  KernelRecords(const KernelRecords&) = delete;
  ~KernelRecords();

  // Call it right after the handshake. A direction that the kernel refuses stays with OpenSSL.
  Result<void> start(const SSL* tls, bool has_unread);
  bool sends() const { return sends_; }
  bool receives() const { return receives_; }

  struct Received {
    std::size_t bytes = 0;
    u8 alert = SSL_AD_CLOSE_NOTIFY;  // without bytes: why the stream has ended
  };
  runtime::Task<Result<Received>> receive(MutableByteSpan into);
  bool peer_wants_new_key() const { return peer_wants_new_key_; }
  runtime::Task<Result<void>> update_send_key();

 private:
  using Secret = std::array<std::byte, 32>;
  Secret& secret_of(runtime::TlsDirection direction) { return secrets_[static_cast<u8>(direction)]; }
  Result<void> install_key(runtime::TlsDirection direction);
  Result<void> install_next_key(runtime::TlsDirection direction);

  runtime::KernelTlsSocket& socket_;
  std::array<Secret, 2> secrets_{};
  unsigned captured_ = 0;
  std::string control_;  // the start of an alert or key update, if the reader's buffer was too small
  bool sends_ = false, receives_ = false, peer_wants_new_key_ = false;
};

}  // namespace claudefs::net::detail
