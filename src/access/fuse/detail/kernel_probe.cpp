#include "access/fuse/kernel_probe.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <string>
#include <vector>

namespace claudefs::access::fuse {
namespace {

// Its root is a regular file, so no lookup is needed, and nothing ever waits for an answer.
int mount_one_file(int device) {
  constexpr unsigned kSetString = 1, kCreate = 6;  // FSCONFIG_*, which glibc 2.34 lacks
  const int context = static_cast<int>(::syscall(SYS_fsopen, "fuse", 0));
  const auto set = [context](const char* key, const std::string& value) {
    return ::syscall(SYS_fsconfig, context, kSetString, key, value.c_str(), 0) == 0;
  };
  const bool is_made = context >= 0 && set("fd", std::to_string(device)) && set("rootmode", "100000") &&
                       set("user_id", std::to_string(::getuid())) &&
                       set("group_id", std::to_string(::getgid())) &&
                       ::syscall(SYS_fsconfig, context, kCreate, nullptr, nullptr, 0) == 0;
  const int root = is_made ? static_cast<int>(::syscall(SYS_fsmount, context, 0, 0)) : -1;
  if (context >= 0) ::close(context);
  return root;
}

Result<bool> store_unreadable_byte(int device, int root) {
  std::vector<fuse_in_header> request(2 * FUSE_MIN_READ_BUFFER / sizeof(fuse_in_header));
  if (::read(device, request.data(), request.size() * sizeof request[0]) <= 0)
    return fail_errno(errno, "read INIT");
  struct {
    fuse_out_header header;
    fuse_init_out body;
  } init{{sizeof init, 0, request[0].unique},
         {.major = FUSE_KERNEL_VERSION, .minor = FUSE_KERNEL_MINOR_VERSION}};
  if (::write(device, &init, sizeof init) < 0) return fail_errno(errno, "answer INIT");
  struct {
    fuse_out_header header;
    fuse_notify_store_out body;
  } store{{sizeof store + 1, FUSE_NOTIFY_STORE, 0}, {.nodeid = FUSE_ROOT_ID, .size = 1}};
  const std::array<iovec, 2> parts{{{&store, sizeof store}, {reinterpret_cast<void*>(1), 1}}};
  if (::writev(device, parts.data(), parts.size()) < 0 && errno != EFAULT) return fail_errno(errno, "store");
  struct statx file{};
  if (::statx(root, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &file) != 0)
    return fail_errno(errno, "statx");
  return file.stx_size == 1;
}

}  // namespace

Result<bool> failed_store_raises_size() {
  const int device = ::open("/dev/fuse", O_RDWR | O_NONBLOCK | O_CLOEXEC);
  if (device < 0) return fail_errno(errno, "open /dev/fuse");
  const int root = mount_one_file(device);
  const Result<bool> raises = root < 0 ? fail(Errc::not_permitted, "cannot make a FUSE file system")
                                       : store_unreadable_byte(device, root);
  ::close(device);
  if (root >= 0) ::close(root);
  return raises;
}

}  // namespace claudefs::access::fuse
