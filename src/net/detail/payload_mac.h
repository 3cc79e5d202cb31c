// Authenticates the payloads that one direction of a connection sends outside TLS. Both ends count them, so a
// payload that is replayed or reordered fails too.
#pragma once

#include "base/ids.h"
#include "codec/aead.h"

namespace claudefs::net::detail {

class PayloadMac {
 public:
  explicit PayloadMac(const codec::SecretKey& key) : key_(key) {}
  codec::AeadTag sign(ByteSpan payload) { return codec::aead_seal({key_, next_nonce(), payload}, {}, {}); }
  [[nodiscard]] bool verify(ByteSpan payload, const codec::AeadTag& tag) {
    return codec::aead_open({key_, next_nonce(), payload}, {}, tag, {});
  }

 private:
  codec::AeadNonce next_nonce() {
    codec::AeadNonce nonce{};
    for (std::size_t i = 0; i < sizeof(count_); ++i) nonce[i] = static_cast<std::byte>(count_ >> (8 * i));
    ++count_;
    return nonce;
  }

  codec::SecretKey key_;
  u64 count_ = 0;
};

}  // namespace claudefs::net::detail
