#include "access/s3/detail/digest.h"

#include <algorithm>

#include <isa-l/crc.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "access/s3/detail/beside_main.h"
#include "access/s3/detail/fault.h"
#include "access/s3/detail/text.h"
#include "base/crc32c.h"
#include "runtime/compute.h"

namespace claudefs::access::s3 {
namespace {

constexpr u64 kCrc64NvmePolynomial = 0x9a6c9329ac4bc9b5;  // reflected, like the others here

// For slicing by 8. ISA-L has this CRC only from version 2.31.
constexpr auto kCrc64Tables = [] {
  std::array<std::array<u64, 256>, 8> tables{};
  for (u64 byte = 0; byte < 256; ++byte) {
    u64 crc = byte;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = (crc >> 1) ^ ((crc & 1) != 0 ? kCrc64NvmePolynomial : 0);
      table[byte] = crc;
    }
  }
  return tables;
}();

u64 crc64_nvme(u64 seed, const u8* bytes, std::size_t size) {
  const u64* t[8];
  for (std::size_t i = 0; i < 8; ++i) t[i] = kCrc64Tables[i].data();
  u64 crc = ~seed;
  for (; size >= 8; size -= 8, bytes += 8) {
    u64 word = 0;
    std::memcpy(&word, bytes, 8);
    crc ^= std::endian::native == std::endian::little ? word : std::byteswap(word);
    crc = t[7][crc & 255] ^ t[6][crc >> 8 & 255] ^ t[5][crc >> 16 & 255] ^ t[4][crc >> 24 & 255] ^
          t[3][crc >> 32 & 255] ^ t[2][crc >> 40 & 255] ^ t[1][crc >> 48 & 255] ^ t[0][crc >> 56];
  }
  for (; size != 0; --size) crc = (crc >> 8) ^ t[0][(crc ^ *bytes++) & 255];
  return ~crc;
}

std::size_t crc_bytes(Algorithm algorithm) { return algorithm == Algorithm::crc64nvme ? 8 : 4; }

std::string to_big_endian(u64 value, std::size_t bytes) {
  std::string out;
  while (bytes-- != 0) out += static_cast<char>(value >> (8 * bytes));
  return out;
}

const EVP_MD* hash_function(Algorithm algorithm) {
  return algorithm == Algorithm::md5 ? EVP_md5() : algorithm == Algorithm::sha1 ? EVP_sha1() : EVP_sha256();
}

}  // namespace

std::string algorithm_name(Algorithm algorithm) {
  constexpr std::array kNames = {"", "CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256", "MD5"};
  const auto index = static_cast<std::size_t>(algorithm);
  return index < kNames.size() ? kNames[index] : "";
}

std::string checksum_header(Algorithm algorithm) {
  return "x-amz-checksum-" + lower_case(algorithm_name(algorithm));
}

Result<Algorithm> parse_algorithm(std::string_view name) {
  if (name.empty()) return Algorithm::none;
  for (const Algorithm algorithm : kChecksumAlgorithms)
    if (lower_case(algorithm_name(algorithm)) == lower_case(name)) return algorithm;
  return invalid_request("the checksum algorithm must be CRC32, CRC32C, CRC64NVME, SHA1 or SHA256");
}

bool is_crc(Algorithm algorithm) {
  return algorithm >= Algorithm::crc32 && algorithm <= Algorithm::crc64nvme;
}

Digest::Digest(Algorithm algorithm) : algorithm_(algorithm) {
  if (is_crc(algorithm)) return;
  EVP_MD_CTX* const context = EVP_MD_CTX_new();
  hash_.reset(context, EVP_MD_CTX_free);
  CFS_CHECK(EVP_DigestInit_ex(context, hash_function(algorithm), nullptr) == 1);
}

void Digest::update(ByteSpan bytes) {
  if (bytes.empty()) return;
  const auto* data = reinterpret_cast<const u8*>(bytes.data());
  if (algorithm_ == Algorithm::crc32)
    crc_ = crc32_gzip_refl(static_cast<u32>(crc_), data, bytes.size());
  else if (algorithm_ == Algorithm::crc32c)
    crc_ = crc32c(bytes, static_cast<u32>(crc_));
  else if (algorithm_ == Algorithm::crc64nvme)
    crc_ = crc64_nvme(crc_, data, bytes.size());
  else
    EVP_DigestUpdate(static_cast<EVP_MD_CTX*>(hash_.get()), data, bytes.size());
}

std::string Digest::finish() {
  if (is_crc(algorithm_)) return to_big_endian(crc_, crc_bytes(algorithm_));
  std::array<u8, EVP_MAX_MD_SIZE> out{};
  unsigned size = 0;
  EVP_DigestFinal_ex(static_cast<EVP_MD_CTX*>(hash_.get()), out.data(), &size);
  return {out.begin(), out.begin() + size};
}

std::string digest_of(Algorithm algorithm, std::string_view bytes) {
  Digest digest(algorithm);
  digest.update(as_bytes(bytes));
  return digest.finish();
}

std::string hmac(Algorithm algorithm, std::string_view key, std::string_view message) {
  std::array<u8, EVP_MAX_MD_SIZE> out{};
  unsigned size = 0;
  CFS_CHECK(HMAC(hash_function(algorithm), key.data(), static_cast<int>(key.size()),
                 reinterpret_cast<const u8*>(message.data()), message.size(), out.data(), &size) != nullptr);
  return {out.begin(), out.begin() + size};
}

// crc(A B) = crc(A) * x^(8 |B|) + crc(B), modulo the polynomial.
std::string combine_crcs(Algorithm algorithm, std::string_view first, std::string_view second,
                         u64 second_length) {
  const u64 polynomial = algorithm == Algorithm::crc32    ? 0xedb88320
                         : algorithm == Algorithm::crc32c ? 0x82f63b78
                                                          : kCrc64NvmePolynomial;
  const u64 one = u64{1} << (8 * crc_bytes(algorithm) - 1);
  const auto multiply = [&](u64 a, u64 b) {
    u64 product = 0;
    for (u64 bit = one; bit != 0; bit >>= 1, b = (b >> 1) ^ ((b & 1) != 0 ? polynomial : 0))
      if ((a & bit) != 0) product ^= b;
    return product;
  };
  u64 crc = from_big_endian(first);
  for (u64 power = one >> 8; second_length != 0; second_length >>= 1, power = multiply(power, power))
    if ((second_length & 1) != 0) crc = multiply(crc, power);
  return to_big_endian(crc ^ from_big_endian(second), crc_bytes(algorithm));
}

u64 from_big_endian(std::string_view bytes) {
  u64 value = 0;
  for (const char c : bytes) value = value << 8 | static_cast<u8>(c);
  return value;
}

Hasher::Hasher(runtime::Env& env, std::vector<Algorithm> algorithms) : env_(env), running_(env.executor()) {
  for (const Algorithm algorithm : algorithms)
    if (algorithm != Algorithm::none && std::ranges::count(*digests_, algorithm, &Digest::algorithm) == 0)
      digests_->emplace_back(algorithm);
}

runtime::Task<void> Hasher::add(Buffer block) {
  co_await running_.join();
  const std::size_t count = digests_->size();
  const u64 bytes = count * block.size();
  const auto update = [digests = digests_, block](std::size_t i) { (*digests)[i].update(block); };
  const auto update_all = [count, update] {
    for (std::size_t i = 0; i < count; ++i) update(i);
  };
  // compute() would hash a short block on this reactor, even on the main one.
  running_.spawn(bytes < 32_KiB ? run_beside_main(env_, bytes, update_all)
                                : runtime::compute(env_, count, bytes, update));
}

runtime::Task<std::map<Algorithm, std::string>> Hasher::finish() {
  co_await running_.join();
  std::map<Algorithm, std::string> values;
  for (Digest& digest : *digests_) values[digest.algorithm()] = digest.finish();
  co_return values;
}

}  // namespace claudefs::access::s3
