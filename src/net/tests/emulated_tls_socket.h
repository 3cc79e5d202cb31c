// The kernel's TLS record layer in user space, for machines whose kernel lacks it or cannot update keys.
#pragma once

#include "net/detail/openssl.h"
#include "runtime/env.h"
#include "runtime/kernel_tls.h"

namespace claudefs::net::kernel_tls_test {

using runtime::Task;

class EmulatedTlsSocket final : public runtime::Stream, public runtime::KernelTlsSocket {
 public:
  explicit EmulatedTlsSocket(std::unique_ptr<Stream> tcp) : tcp_(std::move(tcp)) {}
  void close() override { tcp_->close(); }
  std::string peer() const override { return tcp_->peer(); }
  Task<Result<std::size_t>> read(MutableByteSpan into) override { return tcp_->read(into); }

  Result<void> set_key(runtime::TlsDirection direction, ByteSpan key, ByteSpan iv) override {
    (direction == runtime::TlsDirection::send ? send_ : receive_) =
        Key{std::string(as_text(key)), std::string(as_text(iv))};
    return {};
  }
  Task<Result<void>> write(std::vector<Buffer> pieces) override {
    if (send_.key.empty()) co_return co_await tcp_->write(std::move(pieces)).result();
    const Buffer all = Buffer::join(pieces);
    for (std::size_t at = 0; at < all.size(); at += kMaxContent)
      co_await send_record(runtime::TlsRecordType::data,
                           all.slice(at, std::min(kMaxContent, all.size() - at)));
    co_return Result<void>();
  }
  Task<Result<void>> send_record(runtime::TlsRecordType type, Buffer content) override {
    std::string body = std::string(content.text()) + static_cast<char>(type) + std::string(kTag, '\0');
    std::string header{23, 3, 3, static_cast<char>(body.size() >> 8), static_cast<char>(body.size())};
    CFS_CHECK(transform(send_, header, body));
    return tcp_->write({Buffer::adopt(header + body)});
  }
  Task<Result<Received>> receive(MutableByteSpan into) override {
    if (unread_.empty()) {
      std::string header = co_await read_exactly(5);
      unread_ = co_await read_exactly(raw(header)[3] * 256u + raw(header)[4]);
      if (!transform(receive_, header, unread_)) co_return fail(Errc::corrupt, "wrong key");
      type_ = static_cast<runtime::TlsRecordType>(unread_[unread_.size() - kTag - 1]);
      unread_.resize(unread_.size() - kTag - 1);
    }
    const std::size_t bytes = unread_.copy(reinterpret_cast<char*>(into.data()), into.size());
    unread_.erase(0, bytes);
    co_return Received{type_, bytes};
  }

 private:
  static constexpr std::size_t kTag = 16, kMaxContent = 16384;
  struct Key {
    std::string key, iv;
    u8 sequence = 0;  // tests send few records
  };
  static unsigned char* raw(std::string& text) { return reinterpret_cast<unsigned char*>(text.data()); }
  bool transform(Key& key, std::string& header, std::string& body) {
    const bool encrypts = &key == &send_;
    std::string nonce = key.iv;
    raw(nonce)[kIvBytes - 1] ^= key.sequence++;
    const std::unique_ptr<EVP_CIPHER_CTX, detail::Freed<EVP_CIPHER_CTX_free>> owner(EVP_CIPHER_CTX_new());
    EVP_CIPHER_CTX* const cipher = owner.get();
    const int size = static_cast<int>(body.size() - kTag);
    int done = 0;
    return EVP_CipherInit(cipher, EVP_aes_128_gcm(), raw(key.key), raw(nonce), encrypts) &&
           EVP_CipherUpdate(cipher, nullptr, &done, raw(header), 5) &&
           EVP_CipherUpdate(cipher, raw(body), &done, raw(body), size) &&
           (encrypts || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, kTag, raw(body) + size)) &&
           EVP_CipherFinal(cipher, raw(body) + size, &done) &&
           (!encrypts || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, kTag, raw(body) + size));
  }
  Task<Result<std::string>> read_exactly(std::size_t size) {
    std::string out(size, '\0');
    for (std::size_t at = 0, got = 0; at < size; at += got) {
      got = co_await tcp_->read(std::as_writable_bytes(std::span(out)).subspan(at));
      if (got == 0) co_return fail(Errc::connection_lost, "closed");
    }
    co_return out;
  }

  std::unique_ptr<Stream> tcp_;
  Key send_, receive_;
  std::string unread_;
  runtime::TlsRecordType type_{};
};

}  // namespace claudefs::net::kernel_tls_test
