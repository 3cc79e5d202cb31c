#include "node/node_cipher.h"

#include <openssl/rand.h>

#include <algorithm>

#include "base/check.h"
#include "codec/aead.h"
#include "codec/subkey.h"

namespace claudefs::node {
namespace {
constexpr const char* kRecordPurpose = "claudefs log record v1";
constexpr codec::AeadNonce kOnlyNonce{};  // each record has a key of its own
}  // namespace

// RocksDB's threads call this too, so it cannot use the reactor's generator. The simulator seeds OpenSSL's.
store::Cipher::KeyId NodeCipher::new_key() const {
  KeyId key{.version = version()};
  CFS_CHECK(RAND_bytes(reinterpret_cast<unsigned char*>(key.salt.data()), sizeof key.salt) == 1);
  return key;
}

codec::SecretKey NodeCipher::derive(const KeyId& key, const char* purpose) const {
  const std::shared_ptr<const Keys> keys = keys_;
  CFS_CHECK(key.version != 0 && key.version <= keys->size());
  return codec::derive_subkey((*keys)[key.version - 1], purpose, key.salt);
}

void NodeCipher::apply_to_file(const KeyId& key, u64 offset, MutableByteSpan bytes) const {
  codec::apply_key_stream(derive(key, "claudefs metadata file v1"), offset, bytes);
}

void NodeCipher::seal(const KeyId& key, ByteSpan plain, MutableByteSpan sealed) const {
  const codec::AeadTag tag =
      codec::aead_seal({derive(key, kRecordPurpose), kOnlyNonce, {}}, plain, sealed.first(plain.size()));
  std::ranges::copy(tag, sealed.last(kTagBytes).begin());
}

bool NodeCipher::open(const KeyId& key, ByteSpan sealed, MutableByteSpan plain) const {
  codec::AeadTag tag;
  std::ranges::copy(sealed.last(kTagBytes), tag.begin());
  return codec::aead_open({derive(key, kRecordPurpose), kOnlyNonce, {}}, sealed.first(plain.size()), tag,
                          plain);
}

}  // namespace claudefs::node
