#include "base/user_text.h"

#include <gtest/gtest.h>

namespace claudefs {
namespace {

using std::string_view_literals::operator""sv;

TEST(UserText, DropsTheUtf8MarkOnlyAtTheStart) {
  EXPECT_EQ(decode_user_text("\xef\xbb\xbfkeep\n").value(), "keep\n");
  EXPECT_EQ(decode_user_text("\xef\xbb\xbf").value(), "");
  EXPECT_EQ(decode_user_text("x\xef\xbb\xbf").value(), "x\xef\xbb\xbf");
}

TEST(UserText, TurnsCrlfIntoLf) { EXPECT_EQ(decode_user_text("a\r\nb\rc\n\r\n\r").value(), "a\nb\rc\n\n\r"); }

TEST(UserText, KeepsOtherBytes) {
  for (const auto text : {""sv, "\xff"sv, "caf\xe9\0 \t\n"sv, "\xef\xbb"sv})
    EXPECT_EQ(decode_user_text(text).value(), text);
}

TEST(UserText, ConvertsUtf16OfBothByteOrders) {
  const std::string expected = "x\u00e9\u20ac\U0001f600\n";
  EXPECT_EQ(decode_user_text("\xff\xfex\0\xe9\0\xac\x20\x3d\xd8\0\xde\r\0\n\0"sv).value(), expected);
  EXPECT_EQ(decode_user_text("\xfe\xff\0x\0\xe9\x20\xac\xd8\x3d\xde\0\0\r\0\n"sv).value(), expected);
  EXPECT_EQ(decode_user_text("\xff\xfe").value(), "");
}

TEST(UserText, RefusesMalformedUtf16) {
  for (const auto text : {"\xff\xfex"sv, "\xff\xfe\x3d\xd8"sv, "\xff\xfe\x3d\xd8x\0"sv, "\xff\xfe\0\xde"sv,
                          "\xff\xfe\0\0x\0\0\0"sv}) {
    const auto decoded = decode_user_text(text);
    ASSERT_FALSE(decoded);
    EXPECT_EQ(decoded.error().code, Errc::invalid_argument);
  }
}

}  // namespace
}  // namespace claudefs
