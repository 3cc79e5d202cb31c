// The file with a node's keys, wrapped by the operator's key: docs/formats/node-keys.md. Pure.
#pragma once

#include <string>
#include <vector>

#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"
#include "codec/aead.h"

namespace claudefs::node {

// Where the operator's key comes from. Stored: never renumber.
enum class KeySource : u8 { cluster_file = 0, key_file = 1, key_command = 2, passphrase = 3 };
inline constexpr std::array<const char*, 4> kKeySourceNames{"cluster-file", "key-file", "key-command",
                                                            "passphrase"};
const char* key_source_name(KeySource source);

struct Keyring {
  u64 generation = 0;  // grows with each write
  KeySource source = KeySource::cluster_file;
  std::array<std::byte, 16> salt{};
  u32 version = 0;        // the number of keys
  u32 rewritten = 0;      // no file uses an older key than this
  bool fallback = false;  // other nodes had a stronger source, which this one lacked
  std::string address;    // where the node waits for its passphrase
  Buffer wrapped;
  std::array<std::byte, 16> id{};  // random; it never changes
  static auto fields(auto& self) {
    return field_list(self.generation, self.source, self.salt, self.version, self.rewritten, self.fallback,
                      self.address, self.wrapped, self.id);
  }
};
Buffer encode_keyring(const Keyring& keyring);
Result<Keyring> decode_keyring(ByteSpan file);  // errors: corrupt, wrong_version

// Takes some tenths of a second for a passphrase.
Result<codec::SecretKey> wrapping_key(const Keyring& keyring, std::string_view operator_key);
Buffer wrap_node_keys(const codec::SecretKey& wrapping, const codec::AeadNonce& nonce,
                      std::vector<codec::SecretKey> keys);
// Errors: access_denied, corrupt.
Result<std::vector<codec::SecretKey>> unwrap_node_keys(const codec::SecretKey& wrapping,
                                                       const Keyring& keyring);

}  // namespace claudefs::node
