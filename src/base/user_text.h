// Text files that users write, in the forms in which Windows editors and PowerShell save them.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "base/result.h"

namespace claudefs {

namespace user_text_detail {

inline void append_utf8(std::string& out, char32_t point) {
  const int continuations = point < 0x80 ? 0 : point < 0x800 ? 1 : point < 0x10000 ? 2 : 3;
  constexpr char32_t kLeads[] = {0x00, 0xc0, 0xe0, 0xf0};
  out += static_cast<char>(kLeads[continuations] | (point >> (6 * continuations)));
  for (int i = continuations - 1; i >= 0; --i) out += static_cast<char>(0x80 | ((point >> (6 * i)) & 0x3f));
}

inline Result<std::string> utf8_of_utf16(std::string_view bytes, bool big_endian) {
  const auto malformed = [] {
    return fail(Errc::invalid_argument,
                "the text has a UTF-16 byte order mark, but is not valid UTF-16; save it as UTF-8");
  };
  const auto unit_at = [&](std::size_t at) -> char32_t {
    const char32_t first = static_cast<unsigned char>(bytes[at]);
    const char32_t second = static_cast<unsigned char>(bytes[at + 1]);
    return big_endian ? (first << 8) | second : (second << 8) | first;
  };
  if (bytes.size() % 2 != 0) return malformed();
  std::string out;
  for (std::size_t at = 0; at < bytes.size(); at += 2) {
    char32_t point = unit_at(at);
    // The mark of little-endian UTF-32 reads as that of UTF-16 followed by a NUL.
    if ((point == 0 && at == 0) || (point & 0xfc00) == 0xdc00) return malformed();
    if ((point & 0xfc00) == 0xd800) {
      at += 2;
      if (at == bytes.size() || (unit_at(at) & 0xfc00) != 0xdc00) return malformed();
      point = 0x10000 + ((point & 0x3ff) << 10) + (unit_at(at) & 0x3ff);
    }
    append_utf8(out, point);
  }
  return out;
}

}  // namespace user_text_detail

// Drops a UTF-8 byte order mark, converts UTF-16 that has a mark to UTF-8, and turns CRLF into LF. Other
// bytes are unchanged, also if they are not UTF-8. Fails on malformed UTF-16; the caller names the file.
inline Result<std::string> decode_user_text(std::string_view bytes) {
  std::string converted;
  if (bytes.starts_with("\xef\xbb\xbf")) {
    bytes.remove_prefix(3);
  } else if (const bool big_endian = bytes.starts_with("\xfe\xff");
             big_endian || bytes.starts_with("\xff\xfe")) {
    TRY_ASSIGN(converted, user_text_detail::utf8_of_utf16(bytes.substr(2), big_endian));
    bytes = converted;
  }
  std::string text;
  text.reserve(bytes.size());
  for (std::size_t at = 0; at < bytes.size(); ++at)
    if (!bytes.substr(at).starts_with("\r\n")) text += bytes[at];
  return text;
}

}  // namespace claudefs
