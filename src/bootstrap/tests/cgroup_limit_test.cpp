// Goal: a process in a container finds its limits. Method: a directory that mimics /proc and /sys.
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "bootstrap/hardware.h"

namespace claudefs::bootstrap::cgroup_limit_test {

constexpr u64 kUnlimited = ~u64{0};

class CgroupLimit : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_NE(::mkdtemp(root_.data()), nullptr);
    put("/proc/self/cgroup", "1:cpu:/old\n0::/pod/app");
  }
  void TearDown() override { std::filesystem::remove_all(root_); }
  void put(const std::string& path, const std::string& text) const {
    std::filesystem::create_directories(std::filesystem::path(root_ + path).parent_path());
    std::ofstream(root_ + path) << text << '\n';
  }
  u64 cores_with(const std::string& group, const std::string& text) const {
    put("/sys/fs/cgroup" + group + "/cpu.max", text);
    return cgroup_limit("cpu.max", root_);
  }

  std::string root_ = ::testing::TempDir() + "cgroup-XXXXXX";
};

TEST_F(CgroupLimit, a_quota_is_rounded_up_to_cores) {
  EXPECT_EQ(cores_with("/pod/app", "max 100000"), kUnlimited);
  EXPECT_EQ(cores_with("/pod/app", "200000 50000"), 4u);
  EXPECT_EQ(cores_with("/pod/app", "150000 100000"), 2u);
  EXPECT_EQ(cores_with("/pod/app", "1000 100000"), 1u);
}

TEST_F(CgroupLimit, the_lowest_ancestor_limit_applies) {
  EXPECT_EQ(cores_with("/old", "100000 100000"), kUnlimited);
  EXPECT_EQ(cores_with("", "800000 100000"), 8u);
  EXPECT_EQ(cores_with("/pod", "300000 100000"), 3u);
  EXPECT_EQ(cores_with("/pod/app", "400000 100000"), 3u);
}

TEST_F(CgroupLimit, memory_is_read_in_a_namespace) {
  put("/sys/fs/cgroup/memory.max", "8589934592");
  put("/proc/self/cgroup", "0::/");
  EXPECT_EQ(cgroup_limit("memory.max", root_), 8_GiB);
  put("/proc/self/cgroup", "10:memory:/");
  EXPECT_EQ(cgroup_limit("memory.max", root_), kUnlimited);
}

TEST_F(CgroupLimit, an_ancestor_may_be_the_oom_group) {
  put("/sys/fs/cgroup/pod/app/memory.oom.group", "0");
  EXPECT_FALSE(is_in_oom_group(root_));
  put("/sys/fs/cgroup/pod/memory.oom.group", "1");
  EXPECT_TRUE(is_in_oom_group(root_));
}

TEST_F(CgroupLimit, version_1_has_a_hierarchy_for_each_controller) {
  put("/proc/self/cgroup", "5:cpuset:/other\n4:memory:/slurm/job\n3:cpu,cpuacct:/job\n0::/");
  put("/sys/fs/cgroup/memory/slurm/job/memory.limit_in_bytes", "9223372036854771712");
  put("/sys/fs/cgroup/memory/slurm/memory.limit_in_bytes", "8589934592");
  EXPECT_EQ(cgroup1_limit("memory", "memory.limit_in_bytes", "", root_), 8_GiB);
  put("/sys/fs/cgroup/cpu/job/period", "100000");
  put("/sys/fs/cgroup/cpu/job/quota", "-1");
  EXPECT_EQ(cgroup1_limit("cpu", "quota", "period", root_), kUnlimited);
  put("/sys/fs/cgroup/cpu/job/quota", "250000");
  EXPECT_EQ(cgroup1_limit("cpu", "quota", "period", root_), 3u);
}

}  // namespace claudefs::bootstrap::cgroup_limit_test
