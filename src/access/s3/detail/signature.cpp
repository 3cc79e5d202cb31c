#include "access/s3/detail/signature.h"

#include <algorithm>

#include "access/s3/detail/digest.h"
#include "access/s3/detail/fault.h"
#include "access/s3/detail/text.h"
#include "base/base64.h"
#include "base/percent_encode.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::string_view kSigV4 = "AWS4-HMAC-SHA256";
constexpr i64 kMaxClockSkew = 15 * 60;
constexpr u64 kMaxPresignedSeconds = 7 * 24 * 3600;

std::string sha256_hex(std::string_view text) { return to_hex(digest_of(Algorithm::sha256, text)); }

std::string_view signed_method(const http::Request& request) {
  return request.is_head ? std::string_view("HEAD") : std::string_view(request.method);
}

Result<Claim> with_credential(Claim claim, std::string_view credential, std::string_view error_code) {
  const std::vector<std::string_view> parts = split(credential, '/');
  if (parts.size() != 5 || parts[3] != "s3" || parts[4] != "aws4_request" ||
      parts[1] != amz_date(claim.signed_at).substr(0, 8))
    return refuse(400, error_code, "the credential must be KEY/DATE/REGION/s3/aws4_request");
  if (claim.signature.empty() || std::ranges::count(split(claim.signed_headers, ';'), "host") == 0)
    return refuse(400, error_code, "there must be a signature, and it must cover the host header");
  claim.access_key = parts[0];
  claim.scope = credential.substr(parts[0].size() + 1);
  return claim;
}

Result<Claim> claim_in_header(const http::Request& request) {
  const std::string_view header = request.header("authorization");
  if (!header.starts_with(kSigV4))
    return invalid_request("this authorization mechanism is not supported; use AWS4-HMAC-SHA256");
  Claim claim;
  std::string_view credential;
  for (const std::string_view part : split(header.substr(kSigV4.size()), ',')) {
    const std::string_view name = trim(part.substr(0, part.find('=')));
    const std::string_view value = trim(part.substr(part.find('=') + 1));
    if (name == "Credential") credential = value;
    if (name == "SignedHeaders") claim.signed_headers = value;
    if (name == "Signature") claim.signature = value;
  }
  const std::optional<i64> at = request.headers.contains("x-amz-date")
                                    ? parse_amz_date(request.header("x-amz-date"))
                                    : parse_http_date(request.header("date"));
  if (!at) return access_denied("the request needs a valid x-amz-date or Date header");
  claim.signed_at = *at;
  return with_credential(std::move(claim), credential, "AuthorizationHeaderMalformed");
}

Result<Claim> claim_in_query(const http::Request& request) {
  constexpr std::string_view kCode = "AuthorizationQueryParametersError";
  const std::optional<i64> at = parse_amz_date(request.parameter("X-Amz-Date"));
  const std::optional<u64> seconds = parse_number(request.parameter("X-Amz-Expires"));
  if (request.parameter("X-Amz-Expires").starts_with('-'))
    return access_denied("the presigned URL has expired");
  if (request.parameter("X-Amz-Algorithm") != kSigV4 || !at || !seconds || *seconds > kMaxPresignedSeconds)
    return refuse(400, kCode, "a presigned URL needs AWS4-HMAC-SHA256, a date, and an expiry within 7 days");
  return with_credential({.kind = Claim::Kind::presigned,
                          .signed_headers = std::string(request.parameter("X-Amz-SignedHeaders")),
                          .signature = std::string(request.parameter("X-Amz-Signature")),
                          .signed_at = *at,
                          .expires_at = *at + static_cast<i64>(*seconds)},
                         request.parameter("X-Amz-Credential"), kCode);
}

std::string canonical_query(const http::Request& request) {
  std::map<std::string, std::string> encoded;
  for (const auto& [name, value] : request.query)
    if (name != "X-Amz-Signature") encoded[percent_encode(name)] = percent_encode(value);
  std::string out;
  for (const auto& [name, value] : encoded)
    out += fmt::format("{}{}={}", out.empty() ? "" : "&", name, value);
  return out;
}

Result<std::string> canonical_headers(const Claim& claim, const http::Request& request) {
  const std::vector<std::string_view> names = split(claim.signed_headers, ';');
  if (std::ranges::adjacent_find(names, std::greater_equal()) != names.end())
    return access_denied("the signed headers must be sorted and distinct");
  for (const auto& [name, value] : request.headers)
    if (name.starts_with("x-amz-") && name != "x-amz-content-sha256" &&
        !std::ranges::binary_search(names, std::string_view(name)))
      return access_denied(fmt::format("the header {} is not signed", name));
  std::string out;
  for (const std::string_view name : names) {
    out.append(name).append(":");
    for (const char c : trim(request.header(name)))
      if (const bool blank = c == ' ' || c == '\t'; !blank || out.back() != ' ') out += blank ? ' ' : c;
    out += '\n';
  }
  return out;
}

// Version 2 signs only some parameters. Ours are a superset, so nothing that selects an operation is
// unsigned.
std::string string_to_sign_v2(const http::Request& request, std::string_view resource) {
  http::Fields headers = request.headers;
  std::string parameters;
  for (const auto& [name, value] : request.query) {
    if (name.starts_with("x-amz-") || name == "content-type" || name == "content-md5")
      headers.emplace(name, value);
    else if (name != "AWSAccessKeyId" && name != "Signature" && name != "Expires")
      parameters += (parameters.empty() ? "?" : "&") + (value.empty() ? name : name + "=" + value);
  }
  std::string out = fmt::format("{}\n{}\n", signed_method(request), headers["content-md5"]);
  out += fmt::format("{}\n{}\n", headers["content-type"], request.parameter("Expires"));
  for (const auto& [name, value] : headers)
    if (name.starts_with("x-amz-")) out += fmt::format("{}:{}\n", name, value);
  return out.append(resource).append(parameters);
}

Result<void> check_claim_time(const Claim& claim, i64 now) {
  if (claim.kind == Claim::Kind::header && std::abs(now - claim.signed_at) > kMaxClockSkew)
    return refuse(403, "RequestTimeTooSkewed", "the clocks of client and gateway differ by over 15 minutes");
  if (claim.signed_at > now + kMaxClockSkew) return access_denied("the presigned URL is not valid yet");
  if (claim.kind != Claim::Kind::header && now >= claim.expires_at)
    return access_denied("the presigned URL has expired");
  return {};
}

std::unexpected<Error> wrong_signature() {
  return refuse(403, "SignatureDoesNotMatch", "the signature does not match; check the secret key");
}

}  // namespace

ChunkSigner::ChunkSigner(const Claim& claim, std::string_view secret)
    : key_(fmt::format("AWS4{}", secret)),
      timestamp_(amz_date(claim.signed_at)),
      scope_(claim.scope),
      previous_(claim.signature) {
  for (const std::string_view part : split(scope_, '/')) key_ = hmac(Algorithm::sha256, key_, part);
}

std::string ChunkSigner::sign(std::string_view suffix, std::string_view rest) const {
  return to_hex(hmac(Algorithm::sha256, key_,
                     fmt::format("{}{}\n{}\n{}\n{}", kSigV4, suffix, timestamp_, scope_, rest)));
}

std::string ChunkSigner::sign_request(std::string_view canonical_request) const {
  return sign("", sha256_hex(canonical_request));
}

const std::string& ChunkSigner::sign_chunk(std::string_view hash) {
  return previous_ = sign("-PAYLOAD", fmt::format("{}\n{}\n{}", previous_, sha256_hex(""), to_hex(hash)));
}

const std::string& ChunkSigner::sign_trailer(std::string_view hash) {
  return previous_ = sign("-TRAILER", fmt::format("{}\n{}", previous_, to_hex(hash)));
}

Result<void> verify_form_signature(std::string_view policy, std::string_view signature,
                                   std::string_view scope, std::string_view secret) {
  std::string expected = to_base64(hmac(Algorithm::sha1, secret, policy));
  if (!scope.empty()) {
    const std::vector<std::string_view> parts = split(scope.substr(1), '/');
    if (parts.size() != 4 || parts[2] != "s3" || parts[3] != "aws4_request")
      return invalid_argument("the credential must be KEY/DATE/REGION/s3/aws4_request");
    std::string key = fmt::format("AWS4{}", secret);
    for (const std::string_view part : parts) key = hmac(Algorithm::sha256, key, part);
    expected = to_hex(hmac(Algorithm::sha256, key, policy));
  }
  if (!http::is_same_secret(expected, signature)) return wrong_signature();
  return {};
}

bool is_unsigned(const http::Request& request) {
  return !request.headers.contains("authorization") && !request.query.contains("X-Amz-Algorithm") &&
         !request.query.contains("AWSAccessKeyId");
}

Result<Claim> parse_claim(const http::Request& request) {
  if (request.headers.contains("authorization")) return claim_in_header(request);
  if (request.query.contains("X-Amz-Algorithm")) return claim_in_query(request);
  const std::optional<u64> expires = parse_number(request.parameter("Expires"));
  if (!expires || !request.query.contains("AWSAccessKeyId"))
    return access_denied("a presigned URL needs AWSAccessKeyId, Expires and Signature");
  return Claim{.kind = Claim::Kind::presigned_v2,
               .access_key = std::string(request.parameter("AWSAccessKeyId")),
               .signature = std::string(request.parameter("Signature")),
               .expires_at = static_cast<i64>(*expires)};
}

Result<ChunkSigner> verify_claim(const Claim& claim, const http::Request& request, std::string_view resource,
                                 std::string_view secret, i64 now) {
  TRY(check_claim_time(claim, now));
  if (claim.kind == Claim::Kind::presigned_v2) {
    const std::string expected =
        to_base64(hmac(Algorithm::sha1, secret, string_to_sign_v2(request, resource)));
    if (!http::is_same_secret(expected, claim.signature)) return wrong_signature();
    return ChunkSigner(claim, secret);
  }
  TRY_ASSIGN(const std::string headers, canonical_headers(claim, request));
  std::string payload(request.header("x-amz-content-sha256"));
  if (claim.kind == Claim::Kind::presigned && !claim.signed_headers.contains("x-amz-content-sha256"))
    payload = "UNSIGNED-PAYLOAD";
  if (payload.empty()) payload = sha256_hex("");
  const ChunkSigner signer(claim, secret);
  // Some clients sign the path as they send it, not in its canonical encoding.
  for (const std::string& uri : {percent_encode(request.path, "/"), request.raw_path}) {
    const std::string canonical =
        fmt::format("{}\n{}\n{}\n{}\n{}\n{}", signed_method(request), uri, canonical_query(request), headers,
                    claim.signed_headers, payload);
    if (http::is_same_secret(signer.sign_request(canonical), claim.signature)) return signer;
  }
  return wrong_signature();
}

}  // namespace claudefs::access::s3
