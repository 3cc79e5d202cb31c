// Removes the aws-chunked framing from a body, and verifies the signatures of its chunks. It does no I/O.
#pragma once

#include <optional>
#include <string>

#include "access/s3/detail/digest.h"
#include "access/s3/detail/signature.h"

namespace claudefs::access::s3 {

class ChunkDecoder {
 public:
  // Without a signer, chunks are unsigned.
  explicit ChunkDecoder(std::optional<ChunkSigner> signer) : signer_(std::move(signer)) {}
  // Appends the content to `out`. It is authentic only once finish() has succeeded.
  Result<void> feed(std::string_view input, std::string& out);
  // Returns the trailers, with names in lower case.
  Result<http::Fields> finish();

 private:
  enum class Expecting : u8 { header, data, data_end, trailer };
  Result<void> take_line(std::string_view line);
  Result<void> begin_chunk(std::string_view line);
  Result<void> verify_chunk();

  std::optional<ChunkSigner> signer_;
  Expecting expecting_ = Expecting::header;
  std::string line_;
  u64 remaining_ = 0;  // of the chunk's data
  std::string signature_;
  std::optional<Digest> hash_;
  http::Fields trailers_;
  std::size_t trailer_lines_ = 0;
};

}  // namespace claudefs::access::s3
