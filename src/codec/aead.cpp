#include "codec/aead.h"

#include <openssl/evp.h>

#include <algorithm>
#include <memory>

#include "base/check.h"

namespace claudefs::codec {

namespace {

struct FreeCipher {
  void operator()(EVP_CIPHER_CTX* context) const { EVP_CIPHER_CTX_free(context); }
};
using Cipher = std::unique_ptr<EVP_CIPHER_CTX, FreeCipher>;

// Looked up only once, because OpenSSL 3 takes longer to find an algorithm by name than to encrypt 4 KiB.
const EVP_CIPHER* algorithm() {
  static EVP_CIPHER* const found = EVP_CIPHER_fetch(nullptr, "AES-256-GCM", nullptr);
  CFS_CHECK(found != nullptr);
  return found;
}
const EVP_CIPHER* counter_mode() {
  static EVP_CIPHER* const found = EVP_CIPHER_fetch(nullptr, "AES-256-CTR", nullptr);
  CFS_CHECK(found != nullptr);
  return found;
}
constexpr std::size_t kCipherBlock = 16;

const unsigned char* raw(ByteSpan bytes) { return reinterpret_cast<const unsigned char*>(bytes.data()); }
unsigned char* raw(MutableByteSpan bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }

enum class Direction { open = 0, seal = 1 };

void associate(const Cipher& cipher, ByteSpan bytes) {
  CFS_CHECK(bytes.size() < (std::size_t{1} << 31));
  int done = 0;
  if (!bytes.empty())
    CFS_CHECK(EVP_CipherUpdate(cipher.get(), nullptr, &done, raw(bytes), static_cast<int>(bytes.size())) ==
              1);
}

// Returns a context that is ready for the message. Lengths are below 2^31, because the largest message is a
// chunk's frame.
Cipher begin(const AeadContext& in, Direction direction, std::size_t length) {
  CFS_CHECK(length < (std::size_t{1} << 31));
  Cipher cipher(EVP_CIPHER_CTX_new());
  CFS_CHECK(cipher != nullptr);
  CFS_CHECK(EVP_CipherInit_ex2(cipher.get(), algorithm(), raw(ByteSpan(in.key.bytes)),
                               raw(ByteSpan(in.nonce)), static_cast<int>(direction), nullptr) == 1);
  associate(cipher, in.associated);
  return cipher;
}

void update(const Cipher& cipher, ByteSpan from, MutableByteSpan to) {
  CFS_CHECK(from.size() == to.size());
  if (from.empty()) return;
  int done = 0;
  CFS_CHECK(EVP_CipherUpdate(cipher.get(), raw(to), &done, raw(from), static_cast<int>(from.size())) == 1);
  CFS_CHECK(static_cast<std::size_t>(done) == from.size());
}

AeadTag take_tag(const Cipher& cipher) {
  unsigned char none[16];
  int done = 0;
  CFS_CHECK(EVP_CipherFinal_ex(cipher.get(), none, &done) == 1 && done == 0);
  AeadTag tag;
  CFS_CHECK(EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_AEAD_GET_TAG, tag.size(), tag.data()) == 1);
  return tag;
}

}  // namespace

AeadTag aead_seal(const AeadContext& context, ByteSpan plain, MutableByteSpan out) {
  const Cipher cipher = begin(context, Direction::seal, plain.size());
  update(cipher, plain, out);
  return take_tag(cipher);
}

bool aead_open(const AeadContext& context, ByteSpan in, const AeadTag& tag, MutableByteSpan plain) {
  const Cipher cipher = begin(context, Direction::open, in.size());
  update(cipher, in, plain);
  AeadTag expected = tag;
  CFS_CHECK(EVP_CIPHER_CTX_ctrl(cipher.get(), EVP_CTRL_AEAD_SET_TAG, expected.size(), expected.data()) == 1);
  unsigned char none[16];
  int done = 0;
  return EVP_CipherFinal_ex(cipher.get(), none, &done) == 1;
}

// GCM encrypts in counter mode. Its counter is the nonce and 32 bits, which are 1 for the tag and 2 for the
// first block of the message.
void aead_decrypt_part(const SecretKey& key, const AeadNonce& nonce, std::size_t offset, ByteSpan in,
                       MutableByteSpan plain) {
  CFS_CHECK(offset < (std::size_t{1} << 31) && in.size() < (std::size_t{1} << 31));
  std::array<std::byte, kCipherBlock> counter;
  std::ranges::copy(nonce, counter.begin());
  const std::size_t block = offset / kCipherBlock + 2;
  for (std::size_t i = 0; i < 4; ++i)
    counter[nonce.size() + i] = static_cast<std::byte>(block >> (24 - 8 * i));
  const Cipher cipher(EVP_CIPHER_CTX_new());
  CFS_CHECK(cipher != nullptr);
  CFS_CHECK(EVP_CipherInit_ex2(cipher.get(), counter_mode(), raw(ByteSpan(key.bytes)), raw(ByteSpan(counter)),
                               static_cast<int>(Direction::open), nullptr) == 1);
  // The part may begin within a block.
  std::array<std::byte, kCipherBlock> skipped{};
  const std::size_t skip = offset % kCipherBlock;
  update(cipher, ByteSpan(skipped).first(skip), MutableByteSpan(skipped).first(skip));
  update(cipher, in, plain);
}

}  // namespace claudefs::codec
