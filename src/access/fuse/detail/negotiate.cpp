#include "access/fuse/detail/negotiate.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>

#include "access/fuse/detail/newer.h"
#include "access/fuse/kernel/notifier.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr u32 kMinorLeast = 28;

// Splicing is not requested, because replies are written from where the data lies. With AUTO_INVAL_DATA the
// kernel compares its pages with the modification time whenever the attributes have expired. A file that is
// written and read in turns loses its pages by that. But it limits how old a page can be while this process
// stands still.
u64 wanted(const SessionOptions& options) {
  u64 flags = FUSE_ASYNC_READ | FUSE_BIG_WRITES | FUSE_MAX_PAGES | FUSE_DO_READDIRPLUS |
              FUSE_READDIRPLUS_AUTO | FUSE_PARALLEL_DIROPS | FUSE_ATOMIC_O_TRUNC | FUSE_HANDLE_KILLPRIV_V2 |
              FUSE_CACHE_SYMLINKS | FUSE_ASYNC_DIO | FUSE_POSIX_ACL | FUSE_DONT_MASK | FUSE_EXPORT_SUPPORT |
              FUSE_POSIX_LOCKS | FUSE_FLOCK_LOCKS | FUSE_AUTO_INVAL_DATA;
  if (options.kernel_writeback) flags |= FUSE_WRITEBACK_CACHE;
  return flags;
}

}  // namespace

bool allows_direct_mmap(const Buffer& init) {
  fuse_init_in in{};
  std::memcpy(&in, init.data(), std::min(init.size(), sizeof in));
  return (in.flags & kInitExtended) != 0 && (in.flags2 & kDirectIoAllowMmap) != 0;
}

Result<fuse_init_out> negotiate(const fuse_init_in& in, const SessionOptions& options) {
  fuse_init_out out{};
  out.major = FUSE_KERNEL_VERSION;
  out.minor = FUSE_KERNEL_MINOR_VERSION;
  // If the kernel's major version is newer, it reads ours from the answer and asks again.
  if (in.major > FUSE_KERNEL_VERSION) return out;
  if (in.major < FUSE_KERNEL_VERSION || in.minor < kMinorLeast)
    return fail(Errc::wrong_version, fmt::format("this kernel speaks FUSE {}.{}; 7.{} (Linux 4.20) is needed",
                                                 in.major, in.minor, kMinorLeast));
  const u64 offered = in.flags;
  out.flags = static_cast<u32>(offered & wanted(options));
  const u32 wanted2 = kDirectIoAllowMmap | (options.allow_idmap ? kAllowIdmap : 0) |
                      (in.minor >= kMinorOfSyncfs ? kHasSyncfs : 0) |
                      (options.passthrough.files != nullptr ? kPassthrough : 0);
  if ((in.flags & kInitExtended) != 0) out.flags2 = in.flags2 & wanted2;
  if (out.flags2 != 0) out.flags |= kInitExtended;
  // A depth of 1 leaves room for overlayfs above the mount.
  const u32 stack_depth = (out.flags2 & kPassthrough) != 0 ? 1 : 0;
  std::memcpy(reinterpret_cast<char*>(&out) + kMaxStackDepthOffset, &stack_depth, sizeof stack_depth);
  out.max_readahead = std::max(in.max_readahead, options.io_bytes_max);  // the mount may raise it
  out.max_background = kMaxBackgroundRequests;
  out.congestion_threshold = 96;
  out.max_write = options.io_bytes_max;
  out.max_pages = static_cast<u16>((options.io_bytes_max + options.page_bytes - 1) / options.page_bytes);
  out.time_gran = 1;
  return out;
}

}  // namespace claudefs::access::fuse::detail
