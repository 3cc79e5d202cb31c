#include "app/mount/mount_caller.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <functional>
#include <thread>

#include "app/mount/mount_paths.h"
#include "app/process/process.h"
#include "base/log.h"

namespace claudefs::app {
namespace {

// The thread shares this with the CallerThread, which it may outlive.
struct MountCalls {
  std::string mount_point;
  int mount_namespace = -1;
  std::string device;
  std::vector<std::string> names;
  std::atomic<u32> thread = 0;
  std::atomic<bool> has_ended = false;
};

bool enter_namespace(int mount_namespace) {
  return mount_namespace < 0 || (::unshare(CLONE_FS) == 0 && ::setns(mount_namespace, CLONE_NEWNS) == 0);
}

// Returns -1 if there is no such directory, or if nobody waits any more.
int open_until_in_place(const MountCalls& calls, int parent, const std::string& name) {
  open_how how{.flags = O_PATH | O_DIRECTORY, .mode = 0, .resolve = RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
  while (!calls.has_ended) {
    const long opened = ::syscall(SYS_openat2, parent, name.c_str(), &how, sizeof(how));
    if (opened >= 0 || errno != ESTALE) return static_cast<int>(opened);
  }
  return -1;
}

// Returns false if it cannot open the mount point. The calls bypass libc, because ThreadSanitizer takes equal
// numbers in two descriptor tables for one file, and cannot reach its symbolizer from this thread's table.
bool walk_down(const MountCalls& calls) {
  int directory =
      static_cast<int>(::syscall(SYS_openat, AT_FDCWD, calls.mount_point.c_str(), O_PATH | O_DIRECTORY));
  if (directory < 0) return false;
  if (lies_on(directory, calls.device))
    for (const std::string& name : calls.names)
      if (directory >= 0)
        ::syscall(SYS_close, std::exchange(directory, open_until_in_place(calls, directory, name)));
  if (directory >= 0) ::syscall(SYS_close, directory);
  return true;
}

// The caller relies on the calls, so `step` is repeated while its last error is a lack of resources.
bool run_with_resources(const MountCalls& calls, const std::function<bool()>& step) {
  while (!calls.has_ended) {
    errno = 0;
    const bool has_succeeded = step();
    if (errno != EMFILE && errno != ENFILE && errno != ENOMEM) return has_succeeded;
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }
  return false;
}

void* run_thread(void* argument) {
  const std::unique_ptr<std::shared_ptr<MountCalls>> share(
      static_cast<std::shared_ptr<MountCalls>*>(argument));
  MountCalls& calls = **share;
  calls.thread = static_cast<u32>(::gettid());
  // If this thread kept /dev/fuse open, it would wait for ever for the answer of a process that is killed.
  if (run_with_resources(calls, [&] { return enter_namespace(calls.mount_namespace); }) &&
      run_with_resources(calls, [] { return give_up_descriptors().has_value(); }))
    run_with_resources(calls, [&] { return walk_down(calls); });
  calls.has_ended = true;
  return nullptr;
}

class CallerThread final : public access::fuse::MountCaller {
 public:
  // Nobody joins the thread, because it may wait for an answer of the caller's loop.
  explicit CallerThread(std::shared_ptr<MountCalls> calls) : calls_(std::move(calls)) { start(); }
  ~CallerThread() override { calls_->has_ended = true; }
  u32 thread() const override { return calls_->thread; }
  // At a limit on threads, each poll tries again, since the caller relies on the calls.
  bool has_ended() const override {
    if (!has_started_) start();
    return calls_->has_ended;
  }

 private:
  void start() const {
    static std::atomic_flag has_warned;
    auto* share = new std::shared_ptr<MountCalls>(calls_);
    pthread_t thread{};
    has_started_ = ::pthread_create(&thread, nullptr, run_thread, share) == 0;
    if (has_started_) return void(::pthread_detach(thread));
    delete share;
    if (!has_warned.test_and_set())
      log::warn("mount", "cannot start a thread to call the mount: raise the limit on processes");
  }

  std::shared_ptr<MountCalls> calls_;
  mutable bool has_started_ = false;
};

}  // namespace

std::unique_ptr<access::fuse::MountCaller> start_walk(const access::fuse::MountOptions& mount,
                                                      std::string device, std::vector<std::string> names) {
  return std::make_unique<CallerThread>(std::make_shared<MountCalls>(mount.mount_point, mount.mount_namespace,
                                                                     std::move(device), std::move(names)));
}

}  // namespace claudefs::app
