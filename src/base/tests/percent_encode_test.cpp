// Goal: percent-encoding is that of RFC 3986, and bad escapes are refused.
#include <gtest/gtest.h>

#include "base/percent_encode.h"

namespace claudefs {

TEST(PercentEncoding, KeepsUnreservedCharactersAndThoseAskedFor) {
  EXPECT_EQ(percent_encode("/a-b_c.d~e/F 9+%", "/"), "/a-b_c.d~e/F%209%2B%25");
  EXPECT_EQ(percent_encode("ä/"), "%C3%A4%2F");
}

TEST(PercentEncoding, EveryByteComesBack) {
  std::string bytes;
  for (int byte = 0; byte < 256; ++byte) bytes += static_cast<char>(byte);
  EXPECT_EQ(try_percent_decode(percent_encode(bytes), true), bytes);
}

TEST(PercentEncoding, DecodesPlusOnRequestAndRefusesBadEscapes) {
  EXPECT_EQ(try_percent_decode("a+%2b", true), "a +");
  EXPECT_EQ(try_percent_decode("a+%2b", false), "a++");
  for (const char* text : {"%", "a%4", "%4g", "%-1", "%%41"})
    EXPECT_FALSE(try_percent_decode(text, false)) << text;
}

}  // namespace claudefs
