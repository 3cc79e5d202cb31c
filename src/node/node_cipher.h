// A node's unwrapped keys, as its stores use them.
#pragma once

#include <atomic>

#include "codec/secret_key.h"
#include "store/encryption.h"

namespace claudefs::node {

class NodeCipher final : public store::Cipher {
 public:
  using Keys = std::vector<codec::SecretKey>;  // version 1 comes first
  // The keys must be durable, and begin with those of earlier calls.
  void use(Keys keys) { keys_ = std::make_shared<const Keys>(std::move(keys)); }

  u32 version() const override { return static_cast<u32>(keys_.load()->size()); }
  KeyId new_key() const override;
  void apply_to_file(const KeyId& key, u64 offset, MutableByteSpan bytes) const override;
  void seal(const KeyId& key, ByteSpan plain, MutableByteSpan sealed) const override;
  bool open(const KeyId& key, ByteSpan sealed, MutableByteSpan plain) const override;

 private:
  codec::SecretKey derive(const KeyId& key, const char* purpose) const;

  std::atomic<std::shared_ptr<const Keys>> keys_{std::make_shared<const Keys>()};
};

}  // namespace claudefs::node
