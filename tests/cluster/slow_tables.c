// Preloaded into a server. Flushes or reads of RocksDB's tables block while the directory $SLOW_TABLES has a
// file "flush" or "read". With "worker_read", only the reads of the worker pool do. A blocked thread creates
// the file "blocked" there.
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static void block(int file, const char* operation) {
  char link[64], path[PATH_MAX], marker[PATH_MAX];
  snprintf(link, sizeof link, "/proc/self/fd/%d", file);
  const ssize_t length = readlink(link, path, sizeof path);
  if (length < 4 || memcmp(path + length - 4, ".sst", 4) != 0) return;
  snprintf(path, sizeof path, "%s/%s", getenv("SLOW_TABLES"), operation);
  snprintf(marker, sizeof marker, "%s/blocked", getenv("SLOW_TABLES"));
  while (access(path, F_OK) == 0) {
    close(creat(marker, 0600));
    usleep(50000);
  }
}

int fdatasync(int file) {
  block(file, "flush");
  return (int)syscall(SYS_fdatasync, file);
}

ssize_t pread(int file, void* into, size_t size, off_t offset) {
  char thread[16] = "";
  prctl(PR_GET_NAME, thread);
  if (strcmp(thread, "worker") == 0) block(file, "worker_read");
  block(file, "read");
  return syscall(SYS_pread64, file, into, size, offset);
}

ssize_t pread64(int file, void* into, size_t size, off64_t offset) { return pread(file, into, size, offset); }
