// No bytes crash the decoder of users' text. Only UTF-16 can be refused, and plain text is unchanged.
#include "base/check.h"
#include "base/user_text.h"

extern "C" int LLVMFuzzerTestOneInput(const unsigned char* data, std::size_t size) {
  using namespace claudefs;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  const auto text = decode_user_text(bytes);
  if (bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff")) {
    CFS_CHECK(!text || text->size() <= size / 2 * 3);
    return 0;
  }
  CFS_CHECK(text && text->size() <= size);
  if (!bytes.starts_with("\xef\xbb\xbf") && !bytes.contains("\r\n")) CFS_CHECK(*text == bytes);
  return 0;
}
