// Goal: the mount's process can tell a thread that runs from one that sleeps or has ended.
// Method: this thread, and a child process.
#include "app/mount/thread_states.h"

#include <grp.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <numeric>
#include <thread>

namespace claudefs::app {
namespace {

using Does = access::fuse::ThreadState::Does;

TEST(ThreadStates, ThisThreadRuns) {
  if (!std::filesystem::exists("/proc/self/schedstat")) GTEST_SKIP() << "this kernel has no schedstat";
  ::usleep(1000);  // Linux adds up a thread's time when it leaves the processor
  const access::fuse::ThreadState state = state_of_thread(static_cast<u32>(::gettid()));
  EXPECT_EQ(state.does, Does::run);
  EXPECT_GT(state.ran, runtime::Duration(0));
}

TEST(ThreadStates, AStoppedThreadAndAnEndedOneSleep) {
  const pid_t child = ::fork();
  ASSERT_GE(child, 0);
  if (child == 0) ::_exit(::raise(SIGSTOP));
  EXPECT_EQ(::waitpid(child, nullptr, WUNTRACED), child);
  EXPECT_EQ(state_of_thread(static_cast<u32>(child)).does, Does::sleep);
  ::kill(child, SIGKILL);
  EXPECT_EQ(::waitpid(child, nullptr, 0), child);
  EXPECT_EQ(state_of_thread(static_cast<u32>(child)).does, Does::sleep);
}

TEST(ThreadStates, EachThreadOfAProcessHasItsOwnState) {
  if (!std::filesystem::exists("/proc/self/schedstat")) GTEST_SKIP() << "this kernel has no schedstat";
  std::thread([] {
    while (state_of_thread(static_cast<u32>(::getpid())).does != Does::sleep) ::usleep(1000);
    ::usleep(1000);
    EXPECT_EQ(state_of_thread(static_cast<u32>(::gettid())).does, Does::run);
  }).join();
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

TEST(ThreadStates, AThreadOfAnotherNamespaceIsUnknown) { EXPECT_EQ(state_of_thread(0).does, Does::unknown); }

}  // namespace
}  // namespace claudefs::app
