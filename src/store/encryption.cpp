#include "store/encryption.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/mutant.h"
#include "store/detail/fixed.h"

namespace claudefs::store {
namespace {

// As an envelope, this asks for reader version 255, so no release takes the record for damage.
constexpr u16 kEncryptedRecord = 0xffff;
constexpr std::size_t kRecordSaltAt = 6;
constexpr std::size_t kRecordPrefix = kRecordOverhead - Cipher::kTagBytes;

}  // namespace

Buffer encrypt_record(const CipherPtr& cipher, Buffer envelope) {
  if (!cipher || cipher->version() == 0 || CFS_MUTANT(store_record_in_plaintext)) return envelope;
  const Cipher::KeyId key = cipher->new_key();
  Buffer record = Buffer::allocate(envelope.size() + kRecordOverhead);
  const MutableByteSpan out = record.mutable_span();
  detail::put_fixed<u16>(out, 0, kEncryptedRecord);
  detail::put_fixed<u32>(out, 2, key.version);
  std::ranges::copy(key.salt, out.subspan(kRecordSaltAt).begin());
  cipher->seal(key, envelope, out.subspan(kRecordPrefix));
  return record;
}

Result<Buffer> decrypt_record(const CipherPtr& cipher, Buffer record) {
  const ByteSpan in = record.span();
  if (in.size() < kRecordOverhead || detail::get_fixed<u16>(in, 0) != kEncryptedRecord) return record;
  Cipher::KeyId key{.version = detail::get_fixed<u32>(in, 2)};
  std::ranges::copy(in.subspan(kRecordSaltAt, key.salt.size()), key.salt.begin());
  Buffer plain = Buffer::allocate(in.size() - kRecordOverhead);
  if (cipher && key.version != 0 && key.version <= cipher->version() &&
      cipher->open(key, in.subspan(kRecordPrefix), plain.mutable_span()))
    return plain;
  return fail(Errc::corrupt,
              fmt::format("the Raft log needs node key {}, which this node's keyring lacks: put "
                          "raft/keyring or meta/keyring back",
                          key.version));
}

}  // namespace claudefs::store
