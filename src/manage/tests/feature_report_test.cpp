#include "manage/reports/feature_report.h"

#include <gtest/gtest.h>

namespace claudefs::manage {

TEST(FeatureReport, OneIsOnIfAnyNodeUsesItAndTheOthersSayWhyNot) {
  const NodeFeatures nodes{{NodeId{1}, {}},
                           {NodeId{2}, {{"kernel_tls", false, "no module"}}},
                           {NodeId{3}, {{"kernel_tls", true, "in use"}}},
                           {NodeId{4}, {{"kernel_tls", false, "no module"}}}};
  const std::string off = "off on node 1: its release lacks it; nodes 2, 4: no module";
  const std::vector<admin::Feature> merged = merge_features(nodes);
  EXPECT_EQ(merged.at(0).why, "node 3: in use; " + off);
  EXPECT_EQ(features_text(merged, nodes), "fast paths: kernel_tls=on\n  kernel_tls " + off + "\n");
}

TEST(FeatureReport, ACommonReasonIsGivenOnce) {
  const std::vector<admin::Feature> each{
      {"tls", true, ""}, {"fdp", false, "no disk"}, {"zns", false, "no disk"}};
  const NodeFeatures nodes{{NodeId{1}, each}, {NodeId{2}, each}};
  std::vector<admin::Feature> all = merge_features(nodes);
  all.push_back({"local", true, ""});
  EXPECT_EQ(features_text(all, nodes),
            "fast paths: tls=on fdp=off zns=off local=on\n  fdp, zns off: no disk\n");
}

TEST(FeatureReport, StaysShortWithManyNodes) {
  NodeFeatures nodes;
  for (u16 id = 1; id <= 200; ++id) nodes[NodeId{id}] = {{"fdp", false, id > 100 ? std::to_string(id) : "a"}};
  EXPECT_EQ(merge_features(nodes).at(0).why,
            "nodes 1, 2, 3, 4, 5, 6, 7, 8, and 92 more: a; node 101: 101; node 102: 102; and 98 more");
}

}  // namespace claudefs::manage
