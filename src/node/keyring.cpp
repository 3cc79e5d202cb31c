#include "node/keyring.h"

#include "base/crc32c.h"
#include "codec/passphrase.h"
#include "codec/sealed.h"
#include "codec/subkey.h"
#include "wire/codec.h"

namespace claudefs::node {
namespace {

constexpr const char* kKeyringPurpose = "claudefs node keys v1";
constexpr std::size_t kKeyringHeader = 8;

struct NodeKeyList {
  std::vector<codec::SecretKey> keys;
  static auto fields(auto& self) { return field_list(self.keys); }
};

std::string keyring_header(ByteSpan envelope) {
  std::string out = "CFKR";
  const u32 crc = crc32c(envelope);
  for (int shift = 0; shift < 32; shift += 8) out.push_back(static_cast<char>(crc >> shift));
  return out;
}

}  // namespace

const char* key_source_name(KeySource source) {
  return source <= KeySource::passphrase ? kKeySourceNames[static_cast<u8>(source)] : "unknown";
}

Buffer encode_keyring(const Keyring& keyring) {
  const std::string envelope = wire::encode_text(keyring);
  return Buffer::copy_of(keyring_header(as_bytes(envelope)) + envelope);
}

Result<Keyring> decode_keyring(ByteSpan file) {
  if (file.size() < kKeyringHeader ||
      !as_text(file).starts_with(keyring_header(file.subspan(kKeyringHeader))))
    return fail(Errc::corrupt, "its checksum is wrong");
  TRY_ASSIGN(Keyring keyring, wire::decode<Keyring>(file.subspan(kKeyringHeader)));
  if (keyring.source > KeySource::passphrase) return fail(Errc::wrong_version, "it needs a newer release");
  return keyring;
}

Result<codec::SecretKey> wrapping_key(const Keyring& keyring, std::string_view operator_key) {
  if (keyring.source == KeySource::passphrase)
    return codec::key_from_passphrase(operator_key, keyring.salt, {.log_n = 17, .r = 8, .p = 1});
  codec::SecretKey salt;
  std::ranges::copy(keyring.salt, salt.bytes.begin());
  return codec::derive_subkey(salt, "claudefs operator key v1", as_bytes(operator_key));
}

Buffer wrap_node_keys(const codec::SecretKey& wrapping, const codec::AeadNonce& nonce,
                      std::vector<codec::SecretKey> keys) {
  return codec::seal({as_text(wrapping.bytes), kKeyringPurpose}, nonce,
                     wire::encode(NodeKeyList{std::move(keys)}));
}

Result<std::vector<codec::SecretKey>> unwrap_node_keys(const codec::SecretKey& wrapping,
                                                       const Keyring& keyring) {
  TRY_ASSIGN(const Buffer plain, codec::unseal({as_text(wrapping.bytes), kKeyringPurpose}, keyring.wrapped));
  TRY_ASSIGN(NodeKeyList list, wire::decode<NodeKeyList>(plain));
  if (list.keys.size() != keyring.version) return fail(Errc::corrupt, "the keyring contradicts itself");
  return std::move(list.keys);
}

}  // namespace claudefs::node
