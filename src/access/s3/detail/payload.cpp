#include "access/s3/detail/payload.h"

#include "access/s3/detail/beside_main.h"
#include "access/s3/detail/fault.h"
#include "access/s3/detail/text.h"
#include "base/base64.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::size_t kPayloadBlock = 1_MiB;
constexpr std::size_t kMinPieceBytes = 4_KiB;
constexpr std::string_view kChecksumPrefix = "x-amz-checksum-";

}  // namespace

Result<Checksum> declared_checksum(const http::Fields& fields) {
  Checksum out;
  for (const auto& [name, value] : fields) {
    if (!name.starts_with(kChecksumPrefix)) continue;
    const std::string suffix = name.substr(kChecksumPrefix.size());
    if (suffix == "mode" || suffix == "type" || suffix == "algorithm") continue;
    if (out.algorithm != Algorithm::none) return invalid_request("send only one x-amz-checksum- header");
    TRY_ASSIGN(out.algorithm, parse_algorithm(suffix));
    const std::optional<std::string> raw = from_base64(std::string_view(value).substr(0, value.find('-')));
    if (!raw) return bad_digest(out.algorithm);
    out.value = *raw;
  }
  return out;
}

std::string checksum_text(const Checksum& checksum) {
  return to_base64(checksum.value) + (checksum.parts == 0 ? "" : fmt::format("-{}", checksum.parts));
}

std::unexpected<Error> bad_digest(Algorithm algorithm) {
  return refuse(400, "BadDigest",
                fmt::format("the content does not have the declared {}", algorithm_name(algorithm)));
}

Result<std::unique_ptr<Payload>> Payload::open(runtime::Env& env, const http::Request& request,
                                               const ChunkSigner& signer, Options options) {
  auto payload = std::make_unique<Payload>(env, request, options);
  TRY(payload->read_declarations(signer));
  TRY(payload->read_declared_checksum());
  payload->hasher_.emplace(env, std::vector{Algorithm::md5, payload->options_.checksum,
                                            payload->sha256_.empty() ? Algorithm::none : Algorithm::sha256});
  return payload;
}

Result<void> Payload::read_declarations(const ChunkSigner& signer) {
  const std::string_view hash = request_.header("x-amz-content-sha256");
  if (hash == "STREAMING-UNSIGNED-PAYLOAD-TRAILER") {
    decoder_ = std::make_shared<ChunkDecoder>(std::nullopt);
  } else if (hash == "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" ||
             hash == "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER") {
    decoder_ = std::make_shared<ChunkDecoder>(signer);
  } else if (hash.empty() && request_.headers.contains("authorization")) {
    sha256_ = digest_of(Algorithm::sha256, "");  // that is what was signed
  } else if (!hash.empty() && hash != "UNSIGNED-PAYLOAD") {
    sha256_ = from_hex(hash).value_or("");
    if (sha256_.size() != 32)
      return invalid_argument("x-amz-content-sha256 must be a SHA-256, UNSIGNED-PAYLOAD or a streaming mode");
  }
  length_ = parse_number(request_.header(decoder_ ? "x-amz-decoded-content-length" : "content-length"));
  if (request_.headers.contains("content-md5")) {
    md5_ = from_base64(request_.header("content-md5")).value_or("");
    if (md5_.size() != 16) return refuse(400, "InvalidDigest", "Content-MD5 must be 16 bytes in Base64");
  }
  return check_size(length_.value_or(0));
}

Result<void> Payload::read_declared_checksum() {
  if (options_.ignore_checksum_header) return {};
  TRY_ASSIGN(declared_, declared_checksum(request_.headers));
  if (const std::string trailer = lower_case(request_.header("x-amz-trailer")); !trailer.empty()) {
    if (!decoder_ || !trailer.starts_with(kChecksumPrefix) || declared_.algorithm != Algorithm::none)
      return invalid_request("x-amz-trailer must name the only checksum, of an aws-chunked body");
    TRY_ASSIGN(declared_.algorithm, parse_algorithm(trailer.substr(kChecksumPrefix.size())));
    has_trailer_ = true;
  }
  if (declared_.algorithm == Algorithm::none) return {};
  if (options_.checksum != Algorithm::none && options_.checksum != declared_.algorithm)
    return invalid_request(fmt::format("this upload uses {} checksums", algorithm_name(options_.checksum)));
  options_.checksum = declared_.algorithm;
  return {};
}

Result<void> Payload::check_size(u64 size) const {
  if (size <= options_.max_bytes) return {};
  return refuse(400, "EntityTooLarge",
                fmt::format("this body may have at most {} bytes", options_.max_bytes));
}

// Removes the chunk framing, verifies the chunks' signatures, and joins the rest.
Task<Result<Buffer>> Payload::decode(std::vector<Buffer> pieces, u64 bytes) {
  if (decoder_ == nullptr && pieces.size() == 1) co_return std::move(pieces.front());
  const auto block = std::make_shared<Result<Buffer>>();
  std::function<void()> work = [block, bytes, decoder = decoder_, pieces = std::move(pieces)] {
    if (decoder == nullptr) {
      *block = Buffer::join(pieces);
      return;
    }
    std::string decoded;
    decoded.reserve(bytes);
    for (const Buffer& piece : pieces)
      if (Result<void> fed = decoder->feed(piece.text(), decoded); !fed) {
        *block = fail(std::move(fed.error()));
        return;
      }
    *block = Buffer::adopt(std::move(decoded));
  };
  co_await run_beside_main(env_, bytes, std::move(work));
  co_return std::move(*block);
}

Task<Result<Buffer>> Payload::next() {
  Buffer block;
  while (!ended_ && block.empty()) {
    std::vector<Buffer> pieces;
    u64 bytes = 0;
    while (!ended_ && bytes < kPayloadBlock) {
      Result<Buffer> piece = co_await request_.body().result();
      if (!piece && fault_of(piece.error()).status == 400) co_return piece;  // about a form
      if (!piece) co_return refuse(400, "IncompleteBody", piece.error().text);
      ended_ = piece->empty();
      bytes += piece->size();
      if (ended_) break;
      // A peer that sends single bytes must not make us keep a buffer for each.
      if (!pieces.empty() && pieces.back().size() + piece->size() <= kMinPieceBytes)
        pieces.back() = Buffer::join({pieces.back(), *piece});
      else
        pieces.push_back(std::move(*piece));
    }
    block = co_await decode(std::move(pieces), bytes);
  }
  if (block.empty()) {
    co_await verify();
    co_return Buffer();
  }
  received_ += block.size();
  co_await check_size(received_);
  co_await hasher_->add(block);
  co_return block;
}

Task<Result<void>> Payload::verify() {
  if (decoder_) {
    const http::Fields trailers = co_await decoder_->finish();
    const Checksum sent = co_await declared_checksum(trailers);
    if (sent.algorithm != (has_trailer_ ? declared_.algorithm : Algorithm::none))
      co_return refuse(400, "MalformedTrailerError", "the trailer is not the one that x-amz-trailer names");
    if (has_trailer_) declared_ = sent;
  }
  if (length_ && *length_ != received_)
    co_return refuse(400, "IncompleteBody", "the body does not have the declared length");
  std::map<Algorithm, std::string> digests = co_await hasher_->finish();
  if (!sha256_.empty() && sha256_ != digests[Algorithm::sha256])
    co_return refuse(400, "XAmzContentSHA256Mismatch", "the body does not match x-amz-content-sha256");
  if (!md5_.empty() && md5_ != digests[Algorithm::md5]) co_return bad_digest(Algorithm::md5);
  if (declared_.value != digests[declared_.algorithm]) co_return bad_digest(declared_.algorithm);
  content_.etag = to_hex(digests[Algorithm::md5]);
  content_.checksum = {options_.checksum, digests[options_.checksum]};
  co_return Result<void>();
}

}  // namespace claudefs::access::s3
