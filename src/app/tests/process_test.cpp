// Goal: a process keeps its files, its directory and its log although there is a second server, a rotated
// log, or signals that should not end it. Method: child processes in a temporary directory.
#include "app/process/process.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <functional>
#include <thread>

#include "app/process/daemonizer.h"
#include "app/process/locks.h"
#include "app/process/log_output.h"
#include "base/log.h"
#include "manage/core/cluster_access.h"
#include "runtime/reactor.h"

namespace claudefs::app {
namespace {
namespace stdfs = std::filesystem;

struct ProcessTest : ::testing::Test {
  std::string root = make_root();
  static std::string make_root() {
    std::string name = ::testing::TempDir() + "claudefs_process_XXXXXX";
    return ::mkdtemp(name.data());
  }
  ~ProcessTest() override { stdfs::remove_all(root); }
  std::string at(const char* name) const { return root + "/" + name; }
};

// Runs `work` in a child that ends with its value, and returns the status that waitpid() gives.
int status_of(const std::function<int()>& work) {
  const pid_t child = ::fork();
  if (child == 0) ::_exit(work());
  int status = -1;
  EXPECT_EQ(::waitpid(child, &status, 0), child);
  return status;
}

TEST_F(ProcessTest, AFileIsWrittenWholeOrNotAtAll) {
  ASSERT_TRUE(write_file(at("a"), "first", 0600));
  ASSERT_TRUE(write_file(at("a"), "second", 0600));
  EXPECT_EQ(read_file(at("a")).value(), "second");
  struct stat about{};
  ASSERT_EQ(::stat(at("a").c_str(), &about), 0);
  EXPECT_EQ(about.st_mode & 0777, 0600u);
  stdfs::create_directories(at("b/c"));
  EXPECT_FALSE(write_file(at("b"), "in the way of a directory"));
  EXPECT_EQ(std::distance(stdfs::directory_iterator(root), {}), 2);  // no temporary file is left
}

TEST_F(ProcessTest, ADirectoryHasOneServer) {
  const std::string data = at("new/data");
  ASSERT_EQ(status_of([&] { return lock_directory_for_life(data, "data").has_value() ? 0 : 1; }), 0);
  ASSERT_TRUE(lock_directory_for_life(data, "data"));
  const int second = status_of([&] {
    const Result<void> taken = lock_directory_for_life(data, "data");
    return !taken && taken.error().text.find(std::to_string(::getppid())) != std::string::npos ? 0 : 1;
  });
  EXPECT_EQ(second, 0);
}

TEST_F(ProcessTest, AServerThatLocksBesideTheDirectoryCountsToo) {
  stdfs::create_directories(at("data"));
  // The locks of two open files exclude each other even within one process.
  ASSERT_TRUE(lock_directory_for_life(at("data.lock.d"), "other"));
  stdfs::rename(at("data.lock.d/lock"), at("data.lock"));
  const Result<void> taken = lock_directory_for_life(at("data"), "data");
  ASSERT_FALSE(taken);
  EXPECT_EQ(taken.error().code, Errc::locked);
}

TEST_F(ProcessTest, ARefusedDirectoryIsLeftAsItWas) {
  ASSERT_EQ(status_of([&] {
              if (!lock_directory_for_life(at("data"), "data")) return 1;
              leave_unused_directory(at("data"));
              return stdfs::exists(at("data")) ? 2 : 0;
            }),
            0);
  stdfs::create_directories(at("album"));
  std::ofstream(at("album/lock")) << "somebody's own";
  ASSERT_EQ(status_of([&] {
              if (!lock_directory_for_life(at("album"), "data")) return 1;
              leave_unused_directory(at("album"));
              return 0;
            }),
            0);
  EXPECT_EQ(read_file(at("album/lock")).value(), "somebody's own");
}

// Otherwise the server would make a new, empty cluster.
TEST_F(ProcessTest, AClusterFileThatIsNotReadableCountsAsOne) {
  ASSERT_EQ(::chmod(root.c_str(), 0755), 0);
  for (const char* name : {"data.cluster.toml", "data/cluster.toml"}) {
    stdfs::create_directories(at("data"));
    EXPECT_FALSE(load_own_cluster(at("data")).value().has_value());
    ASSERT_TRUE(write_file(at(name), "secret", 0));
    const int status = status_of([&] {
      if (::geteuid() == 0 && ::seteuid(65534) != 0) return 1;  // root may read everything
      const auto known = load_own_cluster(at("data"));
      if (known) return 2;
      return known.error().text.contains("chown") && known.error().text.contains(at("data")) ? 0 : 3;
    });
    EXPECT_EQ(status, 0) << name;
    stdfs::remove(at(name));
  }
}

TEST_F(ProcessTest, ASystemLogThatStartsLateGetsRecordsAndAFullOneHoldsNothingUp) {
  const std::string path = at("system-log");
  const int listener = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0);
  const int status = status_of([&] {
    use_system_log(path.c_str());
    if (!prepare_process("", "info")) return 1;
    log::warn("test", "nobody listens");
    sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
    path.copy(address.sun_path, sizeof address.sun_path - 1);
    if (::bind(listener, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return 2;
    log::error("test", "heard");
    for (int i = 0; i < 5000; ++i) log::info("test", "nobody reads", {log::kv("number", i)});
    return 0;
  });
  EXPECT_EQ(status, 0);
  char bytes[256] = {};
  ASSERT_GT(::read(listener, bytes, sizeof bytes - 1), 0);
  const std::string_view record(bytes);
  EXPECT_TRUE(record.starts_with("<27>claudefs[") && record.ends_with("]: error test heard\n")) << record;
  ::close(listener);
}

TEST_F(ProcessTest, ACrashIsLoggedAndKeepsItsSignal) {
  const int status = status_of([&] {
    if (prepare_process(at("log"), "info")) std::abort();
    return 1;
  });
  EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT && !WCOREDUMP(status)) << status;
  EXPECT_TRUE(read_file(at("log")).value().ends_with("please report it\" signal=6\n"));
}

TEST_F(ProcessTest, ACrashOfAWorkerIsLogged) {
  const int status = status_of([&] {
    if (!prepare_process(at("log"), "info")) return 1;
    const std::unique_ptr<runtime::Reactor> reactor = runtime::Reactor::create().value();
    reactor->run(reactor->env().offload().run([] { __builtin_trap(); }));
    return 2;
  });
  EXPECT_TRUE(WIFSIGNALED(status) && !WCOREDUMP(status)) << status;
  EXPECT_TRUE(read_file(at("log")).value().contains("please report it"));
}

int use_stack(int frames) {
  const volatile int kept = frames;  // so that the compiler makes no loop of this
  const int below = frames == 0 ? 0 : use_stack(frames - 1);
  return below ^ kept;
}

TEST_F(ProcessTest, AStackOverflowIsLogged) {
  const int status = status_of([&] {
    // A sanitizer has set up its own handler and stack.
    ::signal(SIGSEGV, SIG_DFL);
    const stack_t none{.ss_sp = nullptr, .ss_flags = SS_DISABLE, .ss_size = 0};
    ::sigaltstack(&none, nullptr);
    const rlimit small{1 << 20, 1 << 20};
    if (::setrlimit(RLIMIT_STACK, &small) != 0 || !prepare_process(at("log"), "info")) return 1;
    return use_stack(1 << 24);
  });
  EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGSEGV && !WCOREDUMP(status)) << status;
  EXPECT_TRUE(read_file(at("log")).value().contains("please report it"));
}

TEST_F(ProcessTest, OnlyTwoSignalsEndIt) {
  const int status = status_of([&] {
    if (!prepare_process(at("log"), "info")) return 1;
    for (const int number : {SIGUSR1, SIGUSR2, SIGALRM, SIGPIPE, SIGWINCH, SIGQUIT, SIGPROF, SIGRTMIN + 3})
      ::raise(number);
    log::info("test", "before");
    stdfs::rename(at("log"), at("log.1"));
    ::raise(SIGHUP);
    log::info("test", "after");
    ::raise(SIGTERM);
    return 2;
  });
  EXPECT_TRUE(WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM) << status;
  const std::string before = read_file(at("log.1")).value(), after = read_file(at("log")).value();
  EXPECT_NE(before.find("info process \"a signal is ignored\" signal=10\n"), std::string::npos) << before;
  EXPECT_NE(before.find("test before\n"), std::string::npos) << before;
  EXPECT_EQ(before.find("after"), std::string::npos) << before;
  EXPECT_NE(after.find("opened anew"), std::string::npos) << after;
  EXPECT_NE(after.find("test after\n"), std::string::npos) << after;
  EXPECT_NE(after.find("\"ended by a signal\" signal=15\n"), std::string::npos) << after;
}

// A command waits for its background process. The background process writes `reached` if it would go on
// alone.
TEST_F(ProcessTest, WhoInterruptsACommandLeavesNothingBehind) {
  int alive[2];
  ASSERT_EQ(::pipe(alive), 0);
  const pid_t command = ::fork();
  if (command == 0) {
    ::close(alive[0]);
    Result<Daemonizer> background = Daemonizer::detach();
    (void)!::write(alive[1], "x", 1);
    for (;;) ::pause();
  }
  ::close(alive[1]);
  char byte = 0;
  ASSERT_EQ(::read(alive[0], &byte, 1), 1);
  ::kill(command, SIGKILL);
  ::waitpid(command, nullptr, 0);
  EXPECT_EQ(::read(alive[0], &byte, 1), 0);  // end of the pipe: the background process is gone
  ::close(alive[0]);
}

// As the first process of a container may behave: then stopping a cluster waited in vain.
TEST_F(ProcessTest, AProcessHasEndedThoughItsParentDoesNotAsk) {
  int told[2];
  ASSERT_EQ(::pipe(told), 0);
  const pid_t parent = ::fork();
  if (parent == 0) {
    const pid_t child = ::fork();
    if (child == 0) ::_exit(0);
    (void)!::write(told[1], &child, sizeof child);
    for (;;) ::pause();
  }
  pid_t child = 0;
  ASSERT_EQ(::read(told[0], &child, sizeof child), static_cast<ssize_t>(sizeof child));
  EXPECT_TRUE(wait_gone(child, 10));
  ::kill(parent, SIGKILL);
  ::waitpid(parent, nullptr, 0);
  for (const int end : told) ::close(end);
}

TEST_F(ProcessTest, AChildRunsFromItsStartToItsEnd) {
  for (int i = 0; i < 100; ++i) {
    const pid_t child = start_process({"/bin/sleep", "1000"}, at("log")).value();
    EXPECT_TRUE(child_runs(child));
    ::kill(child, SIGKILL);
    siginfo_t ended{};
    ASSERT_EQ(::waitid(P_PID, child, &ended, WEXITED | WNOWAIT), 0);
    EXPECT_FALSE(child_runs(child));
  }
}

TEST_F(ProcessTest, AProcessLivesWhileOneOfItsThreadsDoes) {
  const pid_t child = ::fork();
  if (child == 0) {
    std::thread([] { ::pause(); }).detach();
    ::syscall(SYS_exit, 0);  // only this thread
  }
  EXPECT_FALSE(wait_gone(child, 0.3));
  ::kill(child, SIGKILL);
  EXPECT_TRUE(wait_gone(child, 10));
}

}  // namespace
}  // namespace claudefs::app
