// A request's body, decoded and verified against all that the request declares: length, hashes, signatures.
#pragma once

#include "access/s3/detail/chunk_decoder.h"
#include "access/s3/detail/records.h"

namespace claudefs::access::s3 {

// The x-amz-checksum-* among `fields`. `none` if there is none.
Result<Checksum> declared_checksum(const http::Fields& fields);
std::string checksum_text(const Checksum& checksum);
std::unexpected<Error> bad_digest(Algorithm algorithm);

class Payload {
 public:
  struct Options {
    u64 max_bytes = 0;
    Algorithm checksum = Algorithm::none;  // to compute, even if the request declares none
    bool ignore_checksum_header = false;   // it describes the object, not this body
  };
  // Refuses what it can from the headers alone. `request` outlives the payload.
  static Result<std::unique_ptr<Payload>> open(runtime::Env& env, const http::Request& request,
                                               const ChunkSigner& signer, Options options);
  // The next block. Empty at the end: only then is everything verified.
  Task<Result<Buffer>> next();
  // After the end: ETag and checksum.
  const Content& content() const { return content_; }

  Payload(runtime::Env& env, const http::Request& request, Options options)
      : env_(env), request_(request), options_(options) {}

 private:
  Result<void> read_declarations(const ChunkSigner& signer);
  Result<void> read_declared_checksum();
  Result<void> check_size(u64 size) const;
  Task<Result<Buffer>> decode(std::vector<Buffer> pieces, u64 bytes);
  Task<Result<void>> verify();

  runtime::Env& env_;
  const http::Request& request_;
  Options options_;
  std::shared_ptr<ChunkDecoder> decoder_;  // shared with a worker
  std::optional<Hasher> hasher_;
  std::optional<u64> length_;
  std::string md5_, sha256_;  // as declared; empty: not declared
  Checksum declared_;
  bool has_trailer_ = false;
  u64 received_ = 0;
  bool ended_ = false;
  Content content_;
};

}  // namespace claudefs::access::s3
