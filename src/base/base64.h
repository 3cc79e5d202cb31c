// Base64 with padding (RFC 4648). A module that includes this links OpenSSL::Crypto.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <openssl/evp.h>

namespace claudefs {

inline std::string to_base64(std::string_view bytes) {
  std::string out((bytes.size() + 2) / 3 * 4, '\0');
  EVP_EncodeBlock(reinterpret_cast<unsigned char*>(out.data()),
                  reinterpret_cast<const unsigned char*>(bytes.data()), static_cast<int>(bytes.size()));
  return out;
}

// Accepts only what to_base64() returns for one or more bytes.
inline std::optional<std::string> from_base64(std::string_view text) {
  std::string out(text.size() + 3, '\0');
  if (text.empty() ||
      EVP_DecodeBlock(reinterpret_cast<unsigned char*>(out.data()),
                      reinterpret_cast<const unsigned char*>(text.data()), static_cast<int>(text.size())) < 0)
    return std::nullopt;
  out.resize(text.substr(0, text.find('=')).size() * 3 / 4);
  if (to_base64(out) != text) return std::nullopt;
  return out;
}

}  // namespace claudefs
