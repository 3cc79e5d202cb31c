#include "feed/webhook.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <fmt/ranges.h>

namespace claudefs::feed {
namespace {

using Bytes = std::vector<unsigned char>;

std::string to_base64(const Bytes& bytes) {
  Bytes text(bytes.size() * 2 + 4);
  const int length = EVP_EncodeBlock(text.data(), bytes.data(), static_cast<int>(bytes.size()));
  return {text.begin(), text.begin() + length};
}

Bytes hmac_sha256(std::string_view key, std::string_view message) {
  Bytes mac(32);
  const unsigned char* const done =
      HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
           reinterpret_cast<const unsigned char*>(message.data()), message.size(), mac.data(), nullptr);
  CFS_CHECK(done != nullptr);
  return mac;
}

}  // namespace

Result<std::string> parse_webhook_secret(std::string_view text) {
  if (text.starts_with("whsec_")) text.remove_prefix(6);
  std::string encoded(text.substr(0, 256));
  std::erase_if(encoded, [](char letter) { return letter == '\n' || letter == '\r' || letter == ' '; });
  Bytes key(encoded.size() + 1);
  const i64 length = EVP_DecodeBlock(key.data(), reinterpret_cast<const unsigned char*>(encoded.data()),
                                     static_cast<int>(encoded.size())) -
                     std::ranges::count(encoded, '=');
  key.resize(static_cast<std::size_t>(std::max<i64>(length, 0)));
  if (length >= 24 && length <= 64 && to_base64(key) == encoded) return std::string(key.begin(), key.end());
  return fail(Errc::invalid_argument,
              "the secret must be 24 to 64 bytes in base64; `openssl rand -base64 32` makes one");
}

runtime::HttpRequest webhook_request(std::string url, std::string_view secret, std::string_view body,
                                     runtime::WallTime now) {
  const std::string id = fmt::format("msg_{:02x}", fmt::join(hmac_sha256("id", body), "")).substr(0, 36);
  const std::string seconds = std::to_string(now.ns / 1'000'000'000);
  const std::string signature = to_base64(hmac_sha256(secret, fmt::format("{}.{}.{}", id, seconds, body)));
  return {.method = "POST",
          .url = std::move(url),
          .fields = {{"content-type", "application/json"},
                     {"webhook-id", id},
                     {"webhook-timestamp", seconds},
                     {"webhook-signature", "v1," + signature}},
          .body = {Buffer::copy_of(body)},
          .reply_most = 16 << 20};
}

}  // namespace claudefs::feed
