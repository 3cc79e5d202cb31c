#include "admin/device_features.h"

#include <gtest/gtest.h>

namespace claudefs::admin {

TEST(DeviceFeatures, OneIsOnIfAnyNodeUsesIt) {
  std::vector<Feature> merged{{"io_uring", false, "refused"}, {"fdp", false, "a: no handles"}};
  merge_device_features({{"io_uring", true, ""}, {"fdp", true, "b: in use"}}, NodeId{2}, merged);
  merge_device_features({{"fdp", false, "c: no handles"}}, NodeId{3}, merged);
  EXPECT_FALSE(merged[0].on);
  EXPECT_TRUE(merged[1].on);
  EXPECT_EQ(merged[1].why, "node 2: b: in use");
}

}  // namespace claudefs::admin
