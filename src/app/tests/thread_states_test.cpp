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

using access::fuse::SystemCall;

TEST(ThreadStates, ASleepingReaderIsInARead) {
  if (::geteuid() != 0) GTEST_SKIP() << "only root is sure to see system calls";
  int ends[2];
  ASSERT_EQ(::pipe(ends), 0);
  const pid_t child = ::fork();
  ASSERT_GE(child, 0);
  char byte = 0;
  if (child == 0) ::_exit(static_cast<int>(::read(ends[0], &byte, 1)));
  const auto call = [&] { return system_call_of(static_cast<u32>(child)); };
  for (int i = 0; i < 30'000 && call() != SystemCall::read; ++i) ::usleep(1000);
  EXPECT_EQ(call(), SystemCall::read);
  ::kill(child, SIGKILL);
  EXPECT_EQ(::waitpid(child, nullptr, 0), child);
  EXPECT_EQ(call(), SystemCall::other);
  for (const int end : ends) ::close(end);
}

TEST(ThreadStates, NoSeekIsMistakenForARead) {
  const auto call = [](int number, u64 stack = 0x7ffd'0000'1000) {
    return parse_system_call(fmt::format("{} 0x3 0x0 0x2 0x0 0x0 0x0 {:#x} 0x401000\n", number, stack));
  };
  EXPECT_EQ(call(SYS_pread64), SystemCall::read);
  EXPECT_EQ(call(SYS_readv), SystemCall::read);
  EXPECT_EQ(call(SYS_lseek), SystemCall::seek);
  EXPECT_EQ(call(SYS_sendfile), SystemCall::other);
  EXPECT_EQ(call(19, 0xffd0'1000), SystemCall::other) << "a 32-bit lseek, with the number of x86-64's readv";
  EXPECT_EQ(parse_system_call("-1 0x7ffd00001000 0x7f0000001000\n"), SystemCall::other);
  EXPECT_EQ(parse_system_call("running\n"), SystemCall::not_yet_known);
}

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
