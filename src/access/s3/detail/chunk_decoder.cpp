#include "access/s3/detail/chunk_decoder.h"

#include "access/s3/detail/fault.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::size_t kMaxChunkLine = 256;
constexpr std::size_t kMaxTrailerLines = 8;

std::unexpected<Error> bad_framing() { return invalid_request("the aws-chunked framing is malformed"); }

std::unexpected<Error> wrong_chunk_signature() {
  return refuse(403, "SignatureDoesNotMatch", "the signature of a chunk or trailer does not match");
}

}  // namespace

Result<void> ChunkDecoder::feed(std::string_view input, std::string& out) {
  while (!input.empty()) {
    if (expecting_ == Expecting::data) {
      const std::string_view data = input.substr(0, remaining_);
      out += data;
      if (hash_) hash_->update(as_bytes(data));
      input.remove_prefix(data.size());
      remaining_ -= data.size();
      if (remaining_ == 0) expecting_ = Expecting::data_end;
      continue;
    }
    const std::size_t end = input.find('\n');
    line_ += input.substr(0, end);
    if (line_.size() > kMaxChunkLine) return bad_framing();
    if (end == input.npos) break;
    input.remove_prefix(end + 1);
    TRY(take_line(trim(line_, "\r")));
    line_.clear();
  }
  return {};
}

Result<void> ChunkDecoder::take_line(std::string_view line) {
  if (expecting_ == Expecting::header) return begin_chunk(line);
  if (expecting_ == Expecting::data_end) {
    if (!line.empty()) return bad_framing();
    expecting_ = Expecting::header;
    return verify_chunk();
  }
  const std::size_t colon = line.find(':');
  if (++trailer_lines_ > kMaxTrailerLines || (!line.empty() && colon == line.npos)) return bad_framing();
  // SDKs differ in the blank lines between trailers.
  if (!line.empty()) trailers_[lower_case(line.substr(0, colon))] = trim(line.substr(colon + 1));
  return {};
}

Result<void> ChunkDecoder::begin_chunk(std::string_view line) {
  const std::optional<u64> size = parse_number(line.substr(0, line.find(';')), 16);
  if (!size) return bad_framing();
  remaining_ = *size;
  if (signer_) {
    signature_ = line.substr(line.find('=') + 1);
    hash_.emplace(Algorithm::sha256);
  }
  expecting_ = remaining_ == 0 ? Expecting::trailer : Expecting::data;
  return remaining_ == 0 ? verify_chunk() : Result<void>();
}

Result<void> ChunkDecoder::verify_chunk() {
  if (signer_ && !http::is_same_secret(signer_->sign_chunk(hash_->finish()), signature_))
    return wrong_chunk_signature();
  return {};
}

Result<http::Fields> ChunkDecoder::finish() {
  if (expecting_ != Expecting::trailer || !line_.empty())
    return refuse(400, "IncompleteBody", "the body ends before its last chunk");
  if (!signer_ || trailers_.empty()) return trailers_;
  const std::string signature = trailers_["x-amz-trailer-signature"];
  trailers_.erase("x-amz-trailer-signature");
  std::string canonical;
  for (const auto& [name, value] : trailers_) canonical += fmt::format("{}:{}\n", name, value);
  if (!http::is_same_secret(signer_->sign_trailer(digest_of(Algorithm::sha256, canonical)), signature))
    return wrong_chunk_signature();
  return trailers_;
}

}  // namespace claudefs::access::s3
