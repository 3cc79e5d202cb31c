#include "app/mount/mount_caller.h"

#include <fcntl.h>
#include <linux/capability.h>
#include <linux/mount.h>
#include <linux/openat2.h>
#include <pthread.h>
#include <sched.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <functional>
#include <thread>

#include <fmt/format.h>

#include "app/process/process.h"
#include "base/log.h"

namespace claudefs::app {
namespace {

constexpr int kRefreshAttempts = 6;  // the second voids all pending replies, so the first proves nothing

// The thread shares this with the CallerThread, which it may outlive.
struct MountCalls {
  std::string mount_point;
  int mount_namespace = -1;
  std::string device;
  std::function<void(MountCalls&, int root)> run;
  std::atomic<u32> thread = 0;
  std::atomic<bool> has_ended = false;
  std::atomic<bool> has_reached_mount = false;
  std::atomic<client::Refresh> outcome = client::Refresh::unavailable;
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
int open_until_in_place(const MountCalls& calls, int parent, const std::string& name) {
  open_how how{.flags = O_PATH | O_DIRECTORY, .mode = 0, .resolve = RESOLVE_NO_SYMLINKS | RESOLVE_NO_XDEV};
  while (!calls.has_ended) {
    const long opened = ::syscall(SYS_openat2, parent, name.c_str(), &how, sizeof(how));
    if (opened >= 0 || errno != ESTALE) return static_cast<int>(opened);
  }
  return -1;
}

void walk_down(const MountCalls& calls, int root, const std::vector<std::string>& names) {
  int directory = ::dup(root);
  for (const std::string& name : names) {
    if (directory < 0) return;
    ::close(std::exchange(directory, open_until_in_place(calls, directory, name)));
  }
  if (directory >= 0) ::close(directory);
}

// Waits for the root's attributes, to check the permission.
bool enter_root(int root) { return ::unshare(CLONE_FS) == 0 && ::fchdir(root) == 0; }
void leave_root() { (void)!::chdir("/"); }  // or the mount would be busy until the thread is gone

// The working directory names the file system, since an O_PATH descriptor cannot.
int open_node(int root, u64 node, u32 generation) {
  struct {
    u32 bytes = 3 * sizeof(u32);
    int type = 0x81;  // FILEID_INO64_GEN
    u32 node_high, node_low, generation;
  } handle{.node_high = static_cast<u32>(node >> 32),
           .node_low = static_cast<u32>(node),
           .generation = generation};
  if (!enter_root(root)) return -1;
  const long file = ::syscall(SYS_open_by_handle_at, AT_FDCWD, &handle, O_PATH);
  leave_root();
  return static_cast<int>(file);
}

// A forced statx returns the reply, even if Linux has ignored it; the other kind returns what Linux has.
client::Refresh refresh_attributes(const MountCalls& calls, int file) {
  for (int attempt = 0; attempt < kRefreshAttempts && !calls.has_ended; ++attempt) {
    struct statx reply{};
    struct statx cached{};
    if (::statx(file, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, &reply) != 0 ||
        ::statx(file, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_BASIC_STATS, &cached) != 0)
      return client::Refresh::unavailable;
    if (attempt != 0 && cached.stx_size <= reply.stx_size && cached.stx_mode == reply.stx_mode &&
        cached.stx_uid == reply.stx_uid && cached.stx_gid == reply.stx_gid)
      return client::Refresh::applied;
  }
  return client::Refresh::ignored;
}

enum class InodeLock : u8 { taken, read_only, failed };

// Linux checks for a read-only mount point before it takes the lock, and the permissions after that.
InodeLock lock_and_unlock(int root, u64 node, u32 generation) {
  const int file = open_node(root, node, generation);
  if (file < 0) return errno == ESTALE ? InodeLock::taken : InodeLock::failed;  // no inode, so no writer
  const std::string path = fmt::format("/proc/thread-self/fd/{}", file);        // it is an O_PATH descriptor
  const int error = ::removexattr(path.c_str(), access::fuse::kInodeLockXattr) == 0 ? 0 : errno;
  ::close(file);
  if (error == EROFS) return InodeLock::read_only;
  return error == ENOENT ? InodeLock::failed : InodeLock::taken;
}

// Programs may write through a bind mount although the mount point is read-only. The clone is not attached.
InodeLock lock_and_unlock_in_clone(int root, u64 node, u32 generation) {
  const int clone = static_cast<int>(::syscall(SYS_open_tree, root, "", OPEN_TREE_CLONE | AT_EMPTY_PATH));
  if (clone < 0) return InodeLock::failed;
  mount_attr writable{.attr_clr = MOUNT_ATTR_RDONLY};
  InodeLock outcome = InodeLock::failed;
  if (::syscall(SYS_mount_setattr, clone, "", AT_EMPTY_PATH, &writable, sizeof(writable)) == 0)
    outcome = lock_and_unlock(clone, node, generation);
  ::close(clone);
  return outcome;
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

bool call_mount(MountCalls& calls) {
  const int root = ::open(calls.mount_point.c_str(), O_PATH | O_DIRECTORY);
  if (root < 0) return false;
  if (lies_on(root, calls.device)) calls.run(calls, root);
  ::close(root);
  return true;
}

void* run_thread(void* argument) {
  const std::unique_ptr<std::shared_ptr<MountCalls>> share(
      static_cast<std::shared_ptr<MountCalls>*>(argument));
  MountCalls& calls = **share;
  calls.thread = static_cast<u32>(::gettid());
  // If this thread kept /dev/fuse open, it would wait for ever for the answer of a process that is killed.
  if (run_with_resources(calls, [&] { return enter_namespace(calls.mount_namespace); }) &&
      run_with_resources(calls, [] { return give_up_descriptors().has_value(); }))
    run_with_resources(calls, [&] { return call_mount(calls); });
  calls.has_ended = true;
  return nullptr;
}

class CallerThread final : public access::fuse::MountCaller {
 public:
  // Nobody joins the thread, because it may wait for an answer of the caller's loop.
  CallerThread(const access::fuse::MountOptions& mount, std::string device,
               std::function<void(MountCalls&, int root)> run)
      : calls_(std::make_shared<MountCalls>(mount.mount_point, mount.mount_namespace, std::move(device),
                                            std::move(run))) {
    start();
  }
  ~CallerThread() override { calls_->has_ended = true; }
  u32 thread() const override { return calls_->thread; }
  // At a limit on threads, each poll tries again, since the caller relies on the calls.
  bool has_ended() const override {
    if (!has_started_) start();
    return calls_->has_ended;
  }
  bool has_reached_mount() const override { return calls_->has_reached_mount; }
  client::Refresh outcome() const override { return calls_->outcome; }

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
  return std::make_unique<CallerThread>(
      mount, std::move(device),
      [names = std::move(names)](MountCalls& calls, int root) { walk_down(calls, root, names); });
}

bool may_open_by_handle() {
  __user_cap_header_struct header{.version = _LINUX_CAPABILITY_VERSION_3, .pid = 0};
  std::array<__user_cap_data_struct, _LINUX_CAPABILITY_U32S_3> sets{};
  return ::syscall(SYS_capget, &header, sets.data()) == 0 &&
         (sets[CAP_TO_INDEX(CAP_DAC_READ_SEARCH)].effective & CAP_TO_MASK(CAP_DAC_READ_SEARCH)) != 0;
}

std::unique_ptr<access::fuse::MountCaller> start_probe(const access::fuse::MountOptions& mount,
                                                       std::string device) {
  return std::make_unique<CallerThread>(mount, std::move(device), [](MountCalls& calls, int root) {
    struct statfs ignored{};
    calls.has_reached_mount = ::fstatfs(root, &ignored) == 0;
    if (enter_root(root)) leave_root();
  });
}

std::unique_ptr<access::fuse::MountCaller> start_refresh(const access::fuse::MountOptions& mount,
                                                         std::string device, u64 node, u32 generation) {
  return std::make_unique<CallerThread>(mount, std::move(device), [=](MountCalls& calls, int root) {
    const int file = open_node(root, node, generation);
    if (file < 0) return;
    calls.outcome = refresh_attributes(calls, file);
    ::close(file);
  });
}

std::unique_ptr<access::fuse::MountCaller> start_inode_lock(const access::fuse::MountOptions& mount,
                                                            std::string device, u64 node, u32 generation) {
  return std::make_unique<CallerThread>(mount, std::move(device), [=](MountCalls& calls, int root) {
    InodeLock outcome = lock_and_unlock(root, node, generation);
    if (outcome == InodeLock::read_only) outcome = lock_and_unlock_in_clone(root, node, generation);
    calls.has_reached_mount = outcome == InodeLock::taken;
  });
}

}  // namespace claudefs::app
