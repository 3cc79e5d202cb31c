// Goal: a disk may return anything for a keyring or an encrypted log record.
#include <cstdint>

#include "node/keyring.h"
#include "node/node_cipher.h"
#include "wire/codec.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs;
  const ByteSpan bytes(reinterpret_cast<const std::byte*>(data), size);
  (void)node::decode_keyring(bytes);
  if (const auto keyring = wire::decode<node::Keyring>(bytes)) (void)node::unwrap_node_keys({}, *keyring);
  const auto cipher = std::make_shared<node::NodeCipher>();
  cipher->use(node::NodeCipher::Keys(2));
  (void)store::decrypt_record(cipher, Buffer::copy_of(bytes));
  return 0;
}
