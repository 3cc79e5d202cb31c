#include "codec/passphrase.h"

#include <openssl/evp.h>

#include <fmt/format.h>

namespace claudefs::codec {

constexpr u64 kMemoryMost = 1_GiB;
constexpr u32 kParallelMost = 16;

Result<SecretKey> key_from_passphrase(std::string_view passphrase, ByteSpan salt, PassphraseCost cost) {
  const bool makes_sense = cost.log_n >= 1 && cost.log_n < 32 && cost.r >= 1 && cost.r <= 1024 &&
                           cost.p >= 1 && cost.p <= kParallelMost;
  if (!makes_sense || u64{128} * cost.r << cost.log_n > kMemoryMost)
    return fail(Errc::unsupported, fmt::format("scrypt with n = 2^{}, r = {}, p = {} costs too much",
                                               cost.log_n, cost.r, cost.p));
  SecretKey out;
  // OpenSSL's own limit counts some kilobytes more than the large array.
  if (EVP_PBE_scrypt(passphrase.data(), passphrase.size(),
                     reinterpret_cast<const unsigned char*>(salt.data()), salt.size(), u64{1} << cost.log_n,
                     cost.r, cost.p, kMemoryMost + 16_MiB, reinterpret_cast<unsigned char*>(out.bytes.data()),
                     out.bytes.size()) != 1)
    return fail(Errc::unsupported,
                "no key can be derived from the passphrase: too little memory, or OpenSSL forbids scrypt "
                "(FIPS mode)");
  return out;
}

}  // namespace claudefs::codec
