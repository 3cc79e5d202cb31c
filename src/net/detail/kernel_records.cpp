#include "net/detail/kernel_records.h"

#include <fmt/format.h>
#include <openssl/hmac.h>

#include <cstring>

namespace claudefs::net::detail {

using runtime::Task;
using runtime::TlsDirection;
using runtime::TlsRecordType;

namespace {

// RFC 8446, 4.6.3. The last byte says whether the receiver must update its own key too.
constexpr std::string_view kKeyUpdate{"\x18\0\0\1\0", 5}, kKeyUpdateRequest{"\x18\0\0\1\1", 5};

// HKDF-Expand-Label (RFC 8446, 7.1), for up to one block of SHA-256. `out` may be `secret`.
void expand_label(ByteSpan secret, std::string_view label, MutableByteSpan out) {
  const std::string info = fmt::format("{0}{1}{2}tls13 {3}{0}\1", '\0', static_cast<char>(out.size()),
                                       static_cast<char>(label.size() + 6), label);
  unsigned char block[32];
  CFS_CHECK(HMAC(EVP_sha256(), secret.data(), static_cast<int>(secret.size()),
                 reinterpret_cast<const unsigned char*>(info.data()), info.size(), block,
                 nullptr) != nullptr);
  std::memcpy(out.data(), block, out.size());
  OPENSSL_cleanse(block, sizeof block);
}

}  // namespace

KernelRecords::KernelRecords(runtime::KernelTlsSocket& socket, SSL* tls) : socket_(socket) {
  CFS_CHECK(SSL_set_app_data(tls, this) == 1);
}

KernelRecords::~KernelRecords() { OPENSSL_cleanse(secrets_.data(), sizeof secrets_); }

void KernelRecords::capture_secret(const SSL* tls, const char* line) {
  auto* const self = static_cast<KernelRecords*>(SSL_get_app_data(tls));
  const std::string_view text = line;
  const bool of_server = text.starts_with("SERVER_TRAFFIC_SECRET_0 ");
  if (self == nullptr || (!of_server && !text.starts_with("CLIENT_TRAFFIC_SECRET_0 "))) return;
  const bool is_own = of_server == (SSL_is_server(tls) == 1);
  Secret& secret = self->secret_of(is_own ? TlsDirection::send : TlsDirection::receive);
  std::size_t size = 0;
  if (OPENSSL_hexstr2buf_ex(reinterpret_cast<unsigned char*>(secret.data()), secret.size(), &size,
                            line + text.rfind(' ') + 1, '\0') == 1 &&
      size == secret.size())
    ++self->captured_;
}

Result<void> KernelRecords::start(const SSL* tls, bool has_unread) {
  if (captured_ != 2 || SSL_CIPHER_get_id(SSL_get_current_cipher(tls)) != TLS1_3_CK_AES_128_GCM_SHA256)
    return fail(Errc::unsupported, "the cipher is not AES-128-GCM");
  if (has_unread) return fail(Errc::unsupported, "records were read beyond the handshake");
  TRY(install_key(TlsDirection::send));
  sends_ = true;
  TRY(install_key(TlsDirection::receive));
  receives_ = true;
  return {};
}

Result<void> KernelRecords::install_key(TlsDirection direction) {
  std::array<std::byte, runtime::KernelTlsSocket::kKeyBytes> key;
  std::array<std::byte, runtime::KernelTlsSocket::kIvBytes> iv;
  expand_label(secret_of(direction), "key", key);
  expand_label(secret_of(direction), "iv", iv);
  Result<void> installed = socket_.set_key(direction, key, iv);
  OPENSSL_cleanse(key.data(), key.size());
  return installed;
}

Result<void> KernelRecords::install_next_key(TlsDirection direction) {
  expand_label(secret_of(direction), "traffic upd", secret_of(direction));
  if (install_key(direction)) return {};
  return fail(Errc::connection_lost, "this kernel cannot update a TLS key, so a new connection is needed");
}

Task<Result<void>> KernelRecords::update_send_key() {
  peer_wants_new_key_ = false;
  co_await socket_.send_record(TlsRecordType::handshake, Buffer::adopt(std::string(kKeyUpdate)));
  co_return install_next_key(TlsDirection::send);
}

Task<Result<KernelRecords::Received>> KernelRecords::receive(MutableByteSpan into) {
  for (;;) {
    const runtime::KernelTlsSocket::Received got = co_await socket_.receive(into);
    if (got.bytes == 0 || (got.type == TlsRecordType::data && control_.empty()))
      co_return Received{got.bytes};
    control_.append(reinterpret_cast<const char*>(into.data()), got.bytes);
    if (got.type == TlsRecordType::alert) {
      if (control_.size() >= 2) co_return Received{0, static_cast<u8>(control_[1])};
      continue;
    }
    const bool is_update = kKeyUpdate.starts_with(control_) || control_ == kKeyUpdateRequest;
    if (got.type != TlsRecordType::handshake || !is_update) co_return Received{0, SSL_AD_UNEXPECTED_MESSAGE};
    if (control_.size() < kKeyUpdate.size()) continue;
    peer_wants_new_key_ |= std::exchange(control_, {}) == kKeyUpdateRequest;
    co_await install_next_key(TlsDirection::receive);
  }
}

}  // namespace claudefs::net::detail
