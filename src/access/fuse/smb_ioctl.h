// What a mount offers to the Samba module. Valid C. The two are upgraded separately: never change these.
#pragma once

#include <linux/ioctl.h>

// A flag of open(2), which means nothing for regular files: CLAUDEFS_IOC_SHARE_MODE will check the access.
#define CLAUDEFS_O_DEFER_SHARE_CHECK O_ASYNC

enum { CLAUDEFS_SHARE_READ = 1, CLAUDEFS_SHARE_WRITE = 2 };
struct claudefs_share_mode {
  unsigned char access, deny;
};
// Replaces the share reservation of an open file. Only root may deny. EAGAIN: it conflicts with another.
#define CLAUDEFS_IOC_SHARE_MODE _IOW(0xcf, 0x80, struct claudefs_share_mode)
// On a file. ENOLCK: no reservation denies writes, for example because the cluster is too old to keep any.
#define CLAUDEFS_IOC_CHECK_WRITES_DENIED _IO(0xcf, 0x82)

struct claudefs_name {
  char text[256];
};
// On a directory: replaces a name with that of an entry that differs at most in case. ENOENT: there is none.
#define CLAUDEFS_IOC_FIND_NAME _IOWR(0xcf, 0x81, struct claudefs_name)

// On a directory: the ID of the mounted volume. ENOTTY: an older mount, or one that can fail over to the
// volume of another site.
#define CLAUDEFS_IOC_VOLUME_ID _IOR(0xcf, 0x83, unsigned long long)
