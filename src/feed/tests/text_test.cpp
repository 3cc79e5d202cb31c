// Goal: cursors and webhook signatures, which other programs store and check, keep their meaning.
#include <gtest/gtest.h>

#include "feed/source.h"
#include "feed/webhook.h"

namespace claudefs::feed {
namespace {

TEST(FeedText, ACursorIsValidOnlyWholeAndForItsVolume) {
  const Cursor cursor{meta::Hlc{0x1234'5678'9abc}, 77};
  const std::string text = format_cursor(VolumeId{3}, cursor);
  EXPECT_EQ(parse_cursor(VolumeId{3}, text).value(), cursor);
  EXPECT_FALSE(parse_cursor(VolumeId{4}, text));
  for (std::size_t length = 0; length < text.size(); ++length)
    EXPECT_FALSE(parse_cursor(VolumeId{3}, text.substr(0, length))) << length;
}

// The expected values come from Python's hmac.
TEST(FeedText, AWebhookSignsItsIdTimeAndBody) {
  const std::string secret = parse_webhook_secret("whsec_a2tra2tra2tra2tra2tra2tra2tra2tr\r\n").value();
  std::map<std::string, std::string> fields;
  const runtime::HttpRequest request = webhook_request("", secret, "{}", {1'700'000'000'900'000'000});
  for (const auto& [name, value] : request.fields) fields[name] = value;
  EXPECT_EQ(fields["webhook-id"], "msg_0471f42e45958fac86fa419a2d87ab38");
  EXPECT_EQ(fields["webhook-timestamp"], "1700000000");
  EXPECT_EQ(fields["webhook-signature"], "v1,bHar2CukqXqOqOc8J50VuMHUZQEhOlvMwe2HHuZ9lkQ=");
  EXPECT_FALSE(parse_webhook_secret("a2tra2tr")) << "too short";
}

}  // namespace
}  // namespace claudefs::feed
