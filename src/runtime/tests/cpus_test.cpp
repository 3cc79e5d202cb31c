// Goal: reactors get the CPUs that the operator names, and the nearest FUSE queues.
// Method: plans for a made-up machine. tests/cluster/test_parallel.py pins real threads.
#include "runtime/cpus.h"

#include <gtest/gtest.h>

namespace claudefs::runtime::cpus_test {

CpuSet list(std::string_view text) { return parse_cpu_list(text).value(); }

// Two NUMA nodes of four cores with two hardware threads each. CPU 0 is not allowed.
Result<CpuPlan> plan_of(const Pinning& pinning) {
  return CpuPlan::make({list("1-15"), list("8-15"), {{0, list("0-3,8-11")}, {1, list("4-7,12-15")}}},
                       pinning);
}

TEST(CpuList, HasTheSyntaxOfTaskset) {
  EXPECT_EQ(list("8,0-2,16-21:2"), (CpuSet{0, 1, 2, 8, 16, 18, 20}));
  EXPECT_EQ(format_cpu_list({0, 1, 2, 8, 10, 11}), "0-2,8,10-11");
  for (const char* wrong :
       {"", "a", "1,", ",1", "3-1", "1-", "-1", "0-4:0", "1:2", "1 2", "8192", "4294967297"})
    EXPECT_FALSE(parse_cpu_list(wrong)) << wrong;
}

TEST(CpuPlan, ReactorsTakeWholeCoresFirstAndNodesInTurn) {
  const CpuPlan plan = plan_of({.cpus = "1-2,4-5,9,12"}).value();
  unsigned index = 0;
  for (const unsigned cpu : {1, 4, 2, 5, 9, 12, 1}) EXPECT_EQ(plan.reactor(index++), CpuSet{cpu});
  const CpuPlan by_node = plan_of({.numa_nodes = "0-1"}).value();
  EXPECT_EQ(by_node.reactor(2), list("1-3,8-11"));
  EXPECT_EQ(by_node.reactor(3), list("4-7,12-15"));
  EXPECT_EQ(plan_of({.numa_nodes = "1"})->process(), list("4-7,12-15"));
}

TEST(CpuPlan, AQueueGoesToTheNearestReactor) {
  const CpuPlan plan = plan_of({.cpus = "1-2,4-5"}).value();
  EXPECT_EQ(plan.reactor_for_cpu(5, 0, 4), 3u);
  CpuSet of_second_node;
  for (const unsigned cpu : list("6-7,12-15")) of_second_node.insert(plan.reactor_for_cpu(cpu, 0, 4));
  EXPECT_EQ(of_second_node, (CpuSet{1, 3}));
  EXPECT_EQ(plan.reactor_for_cpu(1, 1, 4), 2u);
  EXPECT_EQ(plan.reactor_for_cpu(1, 1, 2), 1u);
  EXPECT_EQ(plan.reactor_for_cpu(100, 1, 4), 2u);  // offline
  EXPECT_EQ(plan_of({})->reactor_for_cpu(5, 1, 4), 3u);
}

TEST(CpuPlan, ErrorsNameWhatMayBeUsed) {
  EXPECT_TRUE(plan_of({.cpus = "0-3"}).error().text.contains("only CPUs 1-15;"));
  EXPECT_TRUE(plan_of({.cpus = "1", .numa_nodes = "1"}).error().text.contains("only CPUs 4-7,12-15;"));
  EXPECT_TRUE(plan_of({.numa_nodes = "1-2"}).error().text.contains("NUMA nodes 0-1;"));
  EXPECT_TRUE(plan_of({.cpus = "all"}).error().text.contains("as in 0-3,8"));
}

}  // namespace claudefs::runtime::cpus_test
