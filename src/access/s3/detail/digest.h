// The hashes and checksums of S3. All values are raw bytes; a CRC is big-endian.
#pragma once

#include <array>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "runtime/env.h"
#include "runtime/scope.h"

namespace claudefs::access::s3 {

// Stored: never renumber.
enum class Algorithm : u8 { none = 0, crc32 = 1, crc32c = 2, crc64nvme = 3, sha1 = 4, sha256 = 5, md5 = 6 };
inline constexpr std::array kChecksumAlgorithms = {Algorithm::crc32, Algorithm::crc32c, Algorithm::crc64nvme,
                                                   Algorithm::sha1, Algorithm::sha256};

std::string algorithm_name(Algorithm algorithm);           // CRC32
std::string checksum_header(Algorithm algorithm);          // x-amz-checksum-crc32
Result<Algorithm> parse_algorithm(std::string_view name);  // empty: none
bool is_crc(Algorithm algorithm);

class Digest {
 public:
  explicit Digest(Algorithm algorithm);
  Algorithm algorithm() const { return algorithm_; }
  void update(ByteSpan bytes);
  std::string finish();  // call it once

 private:
  Algorithm algorithm_;
  u64 crc_ = 0;
  std::shared_ptr<void> hash_;
};

std::string digest_of(Algorithm algorithm, std::string_view bytes);
std::string hmac(Algorithm algorithm, std::string_view key, std::string_view message);
// The CRC of two pieces, from the CRC of each. An empty `first` stands for no bytes.
std::string combine_crcs(Algorithm algorithm, std::string_view first, std::string_view second,
                         u64 second_length);
u64 from_big_endian(std::string_view bytes);

// Computes several digests of a stream on other threads, while the caller goes on with the next block.
class Hasher {
 public:
  Hasher(runtime::Env& env, std::vector<Algorithm> algorithms);  // ignores `none` and repeats
  runtime::Task<void> add(Buffer block);
  runtime::Task<std::map<Algorithm, std::string>> finish();

 private:
  runtime::Env& env_;
  std::shared_ptr<std::vector<Digest>> digests_ = std::make_shared<std::vector<Digest>>();
  runtime::Scope running_;
};

}  // namespace claudefs::access::s3
