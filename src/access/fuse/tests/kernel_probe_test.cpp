// Goal: the probe works on this machine's kernel, which has the order that mounts rely on.
#include "access/fuse/kernel_probe.h"

#include <gtest/gtest.h>

namespace claudefs::access::fuse {
namespace {

TEST(KernelProbe, AFailedStoreRaisesTheSize) {
  const Result<bool> raises = failed_store_raises_size();
  if (!raises && (raises.error().code == Errc::not_permitted || raises.error().text.contains("/dev/fuse")))
    GTEST_SKIP() << "needs root";
  ASSERT_TRUE(raises) << raises.error().text;
  EXPECT_TRUE(*raises);
}

}  // namespace
}  // namespace claudefs::access::fuse
