// Goal: a connect option takes effect exactly, or is refused by name.
#include "libclaudefs/detail/options.h"

#include <gtest/gtest.h>

namespace claudefs::libclaudefs {
namespace {

TEST(ConnectOptions, ParsesUnitsOctalAndEqualsSigns) {
  Options options;
  for (const char* text : {"cache=512MiB", "dirty=65536", "umask=027", "root=/a=b", "timeout=7"})
    ASSERT_TRUE(apply_option(options, text)) << text;
  EXPECT_EQ(options.connect.cache_bytes, 512_MiB);
  EXPECT_EQ(options.connect.files.dirty_bytes_total, 64_KiB);
  EXPECT_EQ(options.tree.umask, 027);
  EXPECT_EQ(options.root, "/a=b");
  EXPECT_TRUE(options.connect.timeout == std::chrono::seconds(7));
}

TEST(ConnectOptions, NamesWhatItRefuses) {
  for (const char* text : {"cache", "cache=1", "cache=16777217TiB", "cache=1.5GiB", "umask=8", "threads=0",
                           "threads=-1", "timeout=5s", "volume=a/b", "names=async", "colour=red"}) {
    Options options;
    const Result<void> applied = apply_option(options, text);
    ASSERT_FALSE(applied) << text;
    EXPECT_TRUE(applied.error().text.contains(text)) << applied.error().text;
  }
}

}  // namespace
}  // namespace claudefs::libclaudefs
