// Parts of the kernel's protocol that may be missing in the linux/fuse.h of the build machine (7.39, Linux
// 6.6).
#pragma once

#include <linux/fuse.h>

#include "base/ids.h"

namespace claudefs::access::fuse::detail {

inline constexpr u32 kTmpfile = 51;             // FUSE_TMPFILE, 7.37
inline constexpr u32 kStatx = 52;               // FUSE_STATX, 7.39
inline constexpr u32 kHasExpireOnly = 1u << 3;  // FUSE_HAS_EXPIRE_ONLY, 7.38, in flags2
inline constexpr u32 kInitExtended = 1u << 30;  // FUSE_INIT_EXT, 7.36: flags2 counts
inline constexpr u32 kOverUring = 1u << 9;      // FUSE_OVER_IO_URING, 7.42 (Linux 6.14), in flags2
inline constexpr u32 kHasResend = 1u << 7;      // FUSE_HAS_RESEND, 7.40 (Linux 6.9), in flags2
inline constexpr int kNotifyResend = 7;         // FUSE_NOTIFY_RESEND
inline constexpr u64 kResent = u64{1} << 63;    // FUSE_UNIQUE_RESEND, in the number of a request
inline constexpr u32 kMinorOfUring = 42;
inline constexpr u32 kAllowIdmap = 1u << 8;  // FUSE_ALLOW_IDMAP, 7.41 (Linux 6.12), in flags2
// FUSE_INVALID_UIDGID. With kAllowIdmap, only requests that create an inode have a uid and a gid.
inline constexpr u32 kNoCallerId = ~u32{0};
inline constexpr u32 kHasSyncfs = 1u << 12;  // FUSE_HAS_SYNCFS, in flags2
inline constexpr u32 kMinorOfSyncfs = 47;
inline constexpr u32 kDirectIoAllowMmap = 1u << 4;  // FUSE_DIRECT_IO_ALLOW_MMAP, 7.39 (Linux 6.6), in flags2
// In the flags of OPEN: the file will be executed (the kernel's __FMODE_EXEC).
inline constexpr u32 kRunFlag = 040;
inline constexpr u32 kPassthrough = 1u << 5;             // FUSE_PASSTHROUGH, 7.40 (Linux 6.9), in flags2
inline constexpr u32 kOpenPassthrough = 1u << 7;         // FOPEN_PASSTHROUGH
inline constexpr std::size_t kMaxStackDepthOffset = 36;  // in fuse_init_out

struct BackedOpenOut {  // fuse_open_out
  u64 fh;
  u32 open_flags;
  u32 backing_id;
};
struct StatxIn {
  u32 getattr_flags, reserved;
  u64 fh;
  u32 sx_flags, sx_mask;
};
struct StatxTime {
  i64 seconds;
  u32 nanoseconds;
  u32 reserved;
};
struct Statx {
  u32 mask, blksize;
  u64 attributes;
  u32 nlink, uid, gid;
  u16 mode, spare0;
  u64 ino, size, blocks, attributes_mask;
  StatxTime atime, btime, ctime, mtime;
  u32 rdev_major, rdev_minor, dev_major, dev_minor;
  u64 spare2[14];
};
struct StatxOut {
  u64 attr_valid;
  u32 attr_valid_nsec, flags;
  u64 spare[2];
  Statx stat;
};
static_assert(sizeof(StatxIn) == 24 && sizeof(Statx) == 256 && sizeof(StatxOut) == 288);

}  // namespace claudefs::access::fuse::detail
