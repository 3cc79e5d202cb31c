#include "codec/subkey.h"

#include <openssl/evp.h>

#include <algorithm>
#include <memory>

#include "base/check.h"
#include "codec/detail/blake3.h"

namespace claudefs::codec {

SecretKey derive_subkey(const SecretKey& key, const char* purpose, ByteSpan salt) {
  SecretKey out;
  detail::keyed_hash(detail::derive_key(key, purpose), {salt}, out.bytes);
  return out;
}

void apply_key_stream(const SecretKey& key, u64 offset, MutableByteSpan bytes) {
  static EVP_CIPHER* const aes = EVP_CIPHER_fetch(nullptr, "AES-256-CTR", nullptr);
  const std::unique_ptr<EVP_CIPHER_CTX, decltype(&EVP_CIPHER_CTX_free)> context(EVP_CIPHER_CTX_new(),
                                                                                EVP_CIPHER_CTX_free);
  std::array<unsigned char, 16> block{};
  for (std::size_t i = 0; i < 8; ++i) block[15 - i] = static_cast<u8>(offset / block.size() >> (8 * i));
  CFS_CHECK(aes != nullptr && context != nullptr && bytes.size() < (std::size_t{1} << 31));
  CFS_CHECK(EVP_EncryptInit_ex2(context.get(), aes, reinterpret_cast<const unsigned char*>(key.bytes.data()),
                                block.data(), nullptr) == 1);
  const auto apply = [&context](unsigned char* data, std::size_t size) {
    int done = 0;
    if (size != 0)
      CFS_CHECK(EVP_EncryptUpdate(context.get(), data, &done, data, static_cast<int>(size)) == 1);
  };
  apply(block.data(), offset % block.size());
  apply(reinterpret_cast<unsigned char*>(bytes.data()), bytes.size());
}

}  // namespace claudefs::codec
