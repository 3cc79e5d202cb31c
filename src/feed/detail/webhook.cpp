#include "feed/webhook.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <fmt/format.h>

#include "base/base64.h"
#include "base/hex.h"

namespace claudefs::feed {
namespace {

std::string hmac_sha256(std::string_view key, std::string_view message) {
  std::string mac(32, '\0');
  const unsigned char* const done =
      HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()),
           reinterpret_cast<const unsigned char*>(message.data()), message.size(),
           reinterpret_cast<unsigned char*>(mac.data()), nullptr);
  CFS_CHECK(done != nullptr);
  return mac;
}

}  // namespace

Result<std::string> parse_webhook_secret(std::string_view text) {
  if (text.starts_with("whsec_")) text.remove_prefix(6);
  std::string encoded(text.substr(0, 256));
  std::erase_if(encoded, [](char letter) { return letter == '\n' || letter == '\r' || letter == ' '; });
  std::string key = from_base64(encoded).value_or("");
  if (key.size() >= 24 && key.size() <= 64) return key;
  return fail(Errc::invalid_argument,
              "the secret must be 24 to 64 bytes in base64; `openssl rand -base64 32` makes one");
}

runtime::HttpRequest webhook_request(std::string url, std::string_view secret, std::string_view body,
                                     runtime::WallTime now) {
  const std::string id = "msg_" + hex_text(as_bytes(hmac_sha256("id", body))).substr(0, 32);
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
