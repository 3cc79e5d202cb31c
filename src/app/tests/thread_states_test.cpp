// Goal: the mount's process finds the groups and the job of any thread.
// Method: a child process.
#include "app/mount/thread_states.h"

#include <grp.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <numeric>

#include <fmt/format.h>

namespace claudefs::app {
namespace {

TEST(ThreadStates, AllGroupsAreFoundAndANameAddsNone) {
  if (::geteuid() != 0) GTEST_SKIP() << "only root can set groups";
  for (const std::size_t count : {0, 1, 3000}) {
    std::vector<u32> groups(count);
    std::iota(groups.begin(), groups.end(), 4'000'000'000u);
    const pid_t child = ::fork();
    ASSERT_GE(child, 0);
    if (child == 0) {
      ::prctl(PR_SET_NAME, "\nGroups:\t7\n");
      ::_exit(::setgroups(groups.size(), groups.data()) == 0 ? ::raise(SIGSTOP) : 1);
    }
    EXPECT_EQ(::waitpid(child, nullptr, WUNTRACED), child);
    EXPECT_EQ(groups_of_thread(static_cast<u32>(child)), groups);
    ::kill(child, SIGKILL);
    EXPECT_EQ(::waitpid(child, nullptr, 0), child);
  }
}

TEST(ThreadStates, CgroupsNameSlurmJobsAndPods) {
  std::string logs = ::testing::TempDir() + "claudefs_pods_XXXXXX";
  ASSERT_NE(::mkdtemp(logs.data()), nullptr);
  std::filesystem::create_directory(logs + "/ml_train-0_0a1b2c3d-1111-2222-3333-444455556666");
  const std::pair<std::string, std::string> cases[] = {
      {"5:cpu:/\n4:freezer:/slurm_n1/uid_1000/job_42/step_batch\n", "slurm 42"},
      {"0::/system.slice/slurmstepd.scope/job_7/step_0/user/task_3\n", "slurm 7"},
      {"0::/system.slice/slurmstepd.scope/sEKNKTV3WPV500/step_0/user\n", "slurm sEKNKTV3WPV500"},
      {"0::/system.slice/slurmstepd.scope/system\n", ""},
      {"3:pids:/kubepods/besteffort/pod0a1b2c3d-1111-2222-3333-444455556666/ab\n", "pod ml/train-0"},
      {"0::/kubepods.slice/kubepods-pod0a1b2c3d_1111_2222_3333_444455556666.slice/c.scope\n",
       "pod ml/train-0"},
      {"0::/../../podffffffff-1111-2222-3333-444455556666/ab\n", "pod ffffffff-1111-2222-3333-444455556666"},
      {"0::/user.slice/podman-12.scope/job_1/step_0\n", ""},
      {"pod", ""},
      {"0::/step_slurm", ""},
      {"", ""}};
  for (const auto& [cgroups, job] : cases) EXPECT_EQ(job_of_cgroups(cgroups, logs), job) << cgroups;
  std::filesystem::remove_all(logs);
}

}  // namespace
}  // namespace claudefs::app
