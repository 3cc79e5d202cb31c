// Goal: any text is refused, or is a cursor that reads back the same, or a secret of a valid length.
#include "feed/source.h"
#include "feed/webhook.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto cursor = feed::parse_cursor(VolumeId{1}, text))
    CFS_CHECK(feed::format_cursor(VolumeId{1}, *cursor) == text);
  if (const auto secret = feed::parse_webhook_secret(text))
    CFS_CHECK(secret->size() >= 24 && secret->size() <= 64);
  return 0;
}
