#include "app/mount/path_walker.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>

#include <fmt/format.h>

#include "app/process/process.h"

namespace claudefs::app {
namespace {

// The thread shares this with the Walker, which it may outlive.
struct Walk {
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

bool lies_on(int directory, const std::string& device) {
  struct statx found{};
  return ::statx(directory, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, 0, &found) == 0 &&
         fmt::format("{}:{}", found.stx_dev_major, found.stx_dev_minor) == device;
}

// Returns -1 if there is no such directory, or if nobody waits any more.
int open_until_in_place(const Walk& walk, int parent, const std::string& name) {
  open_how how{.flags = O_PATH | O_DIRECTORY, .mode = 0, .resolve = RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
  while (!walk.has_ended) {
    const long opened = ::syscall(SYS_openat2, parent, name.c_str(), &how, sizeof(how));
    if (opened >= 0 || errno != ESTALE) return static_cast<int>(opened);
  }
  return -1;
}

void walk_down(const Walk& walk) {
  int directory = ::open(walk.mount_point.c_str(), O_PATH | O_DIRECTORY);
  if (directory < 0) return;
  if (lies_on(directory, walk.device))
    for (const std::string& name : walk.names) {
      const int next = open_until_in_place(walk, directory, name);
      if (next < 0) break;
      ::close(std::exchange(directory, next));
    }
  ::close(directory);
}

void* run_thread(void* argument) {
  const std::unique_ptr<std::shared_ptr<Walk>> share(static_cast<std::shared_ptr<Walk>*>(argument));
  Walk& walk = **share;
  walk.thread = static_cast<u32>(::gettid());
  // If this thread kept /dev/fuse open, it would wait for ever for the answer of a process that is killed.
  if (enter_namespace(walk.mount_namespace) && give_up_descriptors()) walk_down(walk);
  walk.has_ended = true;
  return nullptr;
}

class Walker final : public access::fuse::PathWalker {
 public:
  // Nobody joins the thread, because it may wait for an answer of the caller's loop.
  explicit Walker(std::shared_ptr<Walk> walk) : walk_(std::move(walk)) {
    auto* share = new std::shared_ptr<Walk>(walk_);
    pthread_t thread{};
    if (::pthread_create(&thread, nullptr, run_thread, share) == 0) {
      ::pthread_detach(thread);
    } else {
      delete share;
      walk_->has_ended = true;
    }
  }
  ~Walker() override { walk_->has_ended = true; }
  u32 thread() const override { return walk_->thread; }
  bool has_ended() const override { return walk_->has_ended; }

 private:
  std::shared_ptr<Walk> walk_;
};

}  // namespace

std::unique_ptr<access::fuse::PathWalker> start_walk(const access::fuse::MountOptions& mount,
                                                     std::string device, std::vector<std::string> names) {
  return std::make_unique<Walker>(
      std::make_shared<Walk>(mount.mount_point, mount.mount_namespace, std::move(device), std::move(names)));
}

}  // namespace claudefs::app
