// RetentionChange may grow only while it ends the envelope of SetRetention: docs/formats/envelope.md.
#include <gtest/gtest.h>

#include "meta/retention.h"
#include "wire/codec.h"

namespace claudefs::meta {

TEST(RetentionFormat, nothing_follows_the_nested_change) {
  constexpr std::size_t kEnvelopeBytes = 6;
  const SetRetention op{.change = {.volume_name = "last"}};
  EXPECT_TRUE(wire::encode_text(op).ends_with(wire::encode_text(op.change).substr(kEnvelopeBytes)));
}

}  // namespace claudefs::meta
