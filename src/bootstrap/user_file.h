// Text files that users write, such as configuration, certificates and keys.
#pragma once

#include <string>

#include "base/user_text.h"
#include "bootstrap/host.h"

namespace claudefs::bootstrap {

// Returns the text as decode_user_text() does. Errors name the file. It blocks.
inline Result<std::string> read_user_file(const std::string& path) {
  TRY_ASSIGN(const std::string bytes, read_file(path));
  Result<std::string> text = decode_user_text(bytes);
  if (!text) text.error().text.insert(0, path + ": ");
  return text;
}

// Releases up to 0.4.0 took it for a part of a passphrase or key, and derived stored keys from that.
inline constexpr const char* kUtf8ByteOrderMark = "\xef\xbb\xbf";

}  // namespace claudefs::bootstrap
