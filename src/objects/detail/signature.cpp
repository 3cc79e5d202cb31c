#include "objects/detail/signature.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <algorithm>
#include <array>
#include <memory>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "base/base64.h"
#include "base/check.h"

namespace claudefs::objects::detail {
namespace {

using Hash = std::array<unsigned char, 32>;

std::string hex_of(const Hash& hash) {
  std::string out;
  for (const unsigned char byte : hash) out += fmt::format("{:02x}", byte);
  return out;
}

std::string keyed_hash(std::string_view key, std::string_view text) {
  Hash out;
  unsigned size = out.size();
  CFS_CHECK(HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
                 reinterpret_cast<const unsigned char*>(text.data()), text.size(), out.data(),
                 &size) != nullptr);
  return {reinterpret_cast<const char*>(out.data()), out.size()};
}

}  // namespace

std::string hash_of(const std::vector<Buffer>& content) {
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  CFS_CHECK(context != nullptr && EVP_DigestInit_ex(context.get(), EVP_sha256(), nullptr) == 1);
  for (const Buffer& piece : content)
    CFS_CHECK(EVP_DigestUpdate(context.get(), piece.data(), piece.size()) == 1);
  Hash out;
  CFS_CHECK(EVP_DigestFinal_ex(context.get(), out.data(), nullptr) == 1);
  return hex_of(out);
}

std::string content_md5(const std::vector<Buffer>& content) {
  const std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> context(EVP_MD_CTX_new(), EVP_MD_CTX_free);
  if (context == nullptr || EVP_DigestInit_ex(context.get(), EVP_md5(), nullptr) != 1) return {};
  for (const Buffer& piece : content)
    CFS_CHECK(EVP_DigestUpdate(context.get(), piece.data(), piece.size()) == 1);
  std::array<unsigned char, 16> digest{};
  CFS_CHECK(EVP_DigestFinal_ex(context.get(), digest.data(), nullptr) == 1);
  return to_base64({reinterpret_cast<const char*>(digest.data()), digest.size()});
}

void sign(runtime::HttpRequest& request, std::string_view host, std::string_view path,
          const std::string& content_hash, const S3Credentials& credentials, std::string_view region,
          runtime::WallTime now, std::string_view query) {
  const std::string time =
      fmt::format("{:%Y%m%dT%H%M%SZ}", fmt::gmtime(static_cast<std::time_t>(now.ns / 1'000'000'000)));
  const std::string day = time.substr(0, 8);
  request.fields.push_back({"x-amz-content-sha256", content_hash});
  request.fields.push_back({"x-amz-date", time});
  if (!credentials.token.empty()) request.fields.push_back({"x-amz-security-token", credentials.token});

  std::vector<runtime::HttpField> fields = request.fields;
  fields.push_back({"host", std::string(host)});
  std::ranges::sort(fields, {}, &runtime::HttpField::name);
  std::string lines, names;
  for (const auto& [name, value] : fields) {
    lines += fmt::format("{}:{}\n", name, value);
    names += (names.empty() ? "" : ";") + name;
  }
  const std::string asked =
      fmt::format("{}\n{}\n{}\n{}\n{}\n{}", request.method, path, query, lines, names, content_hash);
  const std::string scope = fmt::format("{}/{}/s3/aws4_request", day, region);
  const std::string text =
      fmt::format("AWS4-HMAC-SHA256\n{}\n{}\n{}", time, scope, hash_of({Buffer::copy_of(asked)}));
  std::string key = keyed_hash("AWS4" + credentials.secret, day);
  for (const std::string_view part : {region, std::string_view("s3"), std::string_view("aws4_request")})
    key = keyed_hash(key, part);
  std::string signature;
  for (const char byte : keyed_hash(key, text)) signature += fmt::format("{:02x}", static_cast<u8>(byte));
  request.fields.push_back(
      {"authorization", fmt::format("AWS4-HMAC-SHA256 Credential={}/{},SignedHeaders={},Signature={}",
                                    credentials.key, scope, names, signature)});
}

}  // namespace claudefs::objects::detail
