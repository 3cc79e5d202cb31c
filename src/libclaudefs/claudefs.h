/* libclaudefs: the files of a ClaudeFS volume, without a mount. SPDX-License-Identifier: MIT
 *
 * Build with `pkg-config --cflags --libs claudefs`. The manual is docs/libraries.md.
 *
 * Errors    Functions return a negative errno on failure. claudefs_last_error() describes it.
 * Threads   Any thread may call any function at any time, except on an object that is being freed.
 * Paths     They start at the client's root, with or without a slash. ".." and symbolic links cannot leave
 *           it (EXDEV).
 * fork      Inherited clients and queues fail with ENOTCONN in the child, which connects anew. Nothing that
 *           the child does with them affects the parent.
 * Versions  Releases with the same soname only add functions, options and flags. Structs keep their size.
 */
#ifndef CLAUDEFS_H
#define CLAUDEFS_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

#define CLAUDEFS_API_VERSION 1 /* grows with each addition */

typedef struct claudefs_client claudefs_client;
typedef struct claudefs_queue claudefs_queue;
/* An open file or directory of one client. Not a descriptor of the kernel. Numbers are never reused. */
typedef int64_t claudefs_fd;

struct claudefs_time {
  int64_t seconds;
  int64_t nanoseconds;
};

struct claudefs_stat {
  uint64_t inode;
  uint64_t size;
  uint64_t allocated;    /* bytes that are not holes */
  uint64_t data_version; /* changes with each committed change of the content */
  uint64_t rdev;
  uint32_t mode; /* type and permissions, as st_mode */
  uint32_t nlink;
  uint32_t uid;
  uint32_t gid;
  struct claudefs_time atime, mtime, ctime, btime;
  uint64_t reserved[4];
};

struct claudefs_dirent {
  struct claudefs_stat stat;
  char name[256];
};

struct claudefs_statfs {
  uint64_t total_bytes, free_bytes, used_inodes, free_inodes;
  uint64_t reserved[4];
};

/* --- Clients --- */

int claudefs_api_version(void);
const char* claudefs_version(void); /* the release, such as "0.3.0" */
/* Describes the calling thread's last failure. Valid until its next call. */
const char* claudefs_last_error(void);

/* Opens a session, as the process's present user and groups. `options` is NULL, or a NULL-terminated list
 * such as {"volume=data", "cluster=/etc/claudefs/cluster.toml", NULL}. */
int claudefs_connect(const char* const* options, claudefs_client** client);
/* Waits for running calls, closes all files, makes all changes durable and ends the session. Later calls
 * fail with ENOTCONN. exit() does this for every client. */
int claudefs_shutdown(claudefs_client* client);
/* claudefs_shutdown(), then frees the client, also after an error. */
int claudefs_disconnect(claudefs_client* client);
int claudefs_sync(claudefs_client* client); /* makes all changes durable */
int claudefs_statfs(claudefs_client* client, const char* path, struct claudefs_statfs* out);

/* --- Names and attributes: as the system calls of the same name --- */

#define CLAUDEFS_NOFOLLOW 1u  /* act on a symbolic link itself */
#define CLAUDEFS_NOREPLACE 2u /* fail with EEXIST if the new name exists */
#define CLAUDEFS_EXCHANGE 4u  /* swap the two names */

int claudefs_stat(claudefs_client* client, const char* path, struct claudefs_stat* out, unsigned flags);
int claudefs_access(claudefs_client* client, const char* path, int mode); /* R_OK, W_OK, X_OK */
int claudefs_mkdir(claudefs_client* client, const char* path, uint32_t mode);
int claudefs_mkdirs(claudefs_client* client, const char* path, uint32_t mode); /* mkdir -p */
int claudefs_rmdir(claudefs_client* client, const char* path);
int claudefs_unlink(claudefs_client* client, const char* path);
int claudefs_rename(claudefs_client* client, const char* from, const char* to, unsigned flags);
int claudefs_link(claudefs_client* client, const char* existing, const char* path);
int claudefs_symlink(claudefs_client* client, const char* target, const char* path);
int claudefs_chmod(claudefs_client* client, const char* path, uint32_t mode);
/* (uint32_t)-1 leaves an id as it is. */
int claudefs_chown(claudefs_client* client, const char* path, uint32_t uid, uint32_t gid, unsigned flags);
/* `times`: atime and mtime, with UTIME_NOW and UTIME_OMIT as for utimensat. NULL sets both to now. */
int claudefs_utimens(claudefs_client* client, const char* path, const struct claudefs_time* times,
                     unsigned flags);
/* `flags`: 0, XATTR_CREATE or XATTR_REPLACE. */
int claudefs_setxattr(claudefs_client* client, const char* path, const char* name, const void* value,
                      size_t size, int flags);
int claudefs_removexattr(claudefs_client* client, const char* path, const char* name);
/* These three return the length, and append no NUL. With `size` 0 they only return the length; with another
 * size that is too small they fail with ERANGE. */
int64_t claudefs_readlink(claudefs_client* client, const char* path, char* buffer, size_t size);
int64_t claudefs_getxattr(claudefs_client* client, const char* path, const char* name, void* buffer,
                          size_t size);
int64_t claudefs_listxattr(claudefs_client* client, const char* path, char* buffer, size_t size);

/* --- Directories --- */

claudefs_fd claudefs_opendir(claudefs_client* client, const char* path); /* close with claudefs_close() */
/* Returns the number of entries, 0 at the end. They come in no order, without "." and "..". */
int64_t claudefs_readdir(claudefs_client* client, claudefs_fd directory, struct claudefs_dirent* entries,
                         size_t capacity);

/* --- Files --- */

/* Opens a regular file. `flags`: O_RDONLY, O_WRONLY or O_RDWR, with O_CREAT, O_EXCL, O_TRUNC, O_APPEND,
 * O_NOFOLLOW, O_NOATIME, O_SYNC, O_DSYNC and O_TMPFILE. */
claudefs_fd claudefs_open(claudefs_client* client, const char* path, int flags, uint32_t mode);
/* Waits for the file's requests, writes back and closes, also after an error. */
int claudefs_close(claudefs_client* client, claudefs_fd file);
/* Returns fewer bytes than `length` only at the end of the file. */
int64_t claudefs_pread(claudefs_client* client, claudefs_fd file, void* buffer, size_t length,
                       uint64_t offset);
/* Writes all or fails; after a failure a part may be written. With O_APPEND, ignores `offset`. */
int64_t claudefs_pwrite(claudefs_client* client, claudefs_fd file, const void* buffer, size_t length,
                        uint64_t offset);
int claudefs_fsync(claudefs_client* client, claudefs_fd file);
int claudefs_fstat(claudefs_client* client, claudefs_fd file, struct claudefs_stat* out);
int claudefs_fchmod(claudefs_client* client, claudefs_fd file,
                    uint32_t mode); /* of a file that is open for writing */
int claudefs_ftruncate(claudefs_client* client, claudefs_fd file, uint64_t size);
/* LOCK_SH, LOCK_EX or LOCK_UN, with LOCK_NB. Conflicts with flock(2) on all mounts. */
int claudefs_flock(claudefs_client* client, claudefs_fd file, int operation);
/* Copies without moving the bytes. Returns their number: less than `length` only at the source's end. */
int64_t claudefs_copy_range(claudefs_client* client, claudefs_fd from, uint64_t from_offset, claudefs_fd to,
                            uint64_t to_offset, uint64_t length);
/* Gives `file` the mode and ACL of the path `from`, and its owner and group where the user may. If the group
 * differs then, the group and others get only the rights that both had. Set-id bits are not copied. */
int claudefs_copy_permissions(claudefs_client* client, claudefs_fd file, const char* from);
/* Atomically gives a file from O_TMPFILE its name. Name and content are durable on return. The file stays
 * open. `flags`: 0 or CLAUDEFS_NOREPLACE. */
int claudefs_publish(claudefs_client* client, claudefs_fd file, const char* path, unsigned flags);

/* --- Asynchronous I/O --- */

#define CLAUDEFS_READ 1u
#define CLAUDEFS_WRITE 2u
#define CLAUDEFS_FSYNC 3u /* covers the writes that have completed */
#define CLAUDEFS_QUEUE_DEPTH_MAX 65536u

struct claudefs_request {
  uint32_t opcode;
  uint32_t flags; /* 0 */
  claudefs_fd file;
  void* buffer; /* the library uses it until the request has completed */
  uint64_t length;
  uint64_t offset;
  uint64_t user_data;
};

struct claudefs_completion {
  uint64_t user_data;
  int64_t result; /* as of claudefs_pread(), claudefs_pwrite() or claudefs_fsync() */
};

/* `depth` limits the requests that are submitted and not yet reaped. */
int claudefs_queue_create(claudefs_client* client, uint32_t depth, claudefs_queue** queue);
/* Waits for running requests, then frees the queue. It may outlive its client. */
void claudefs_queue_destroy(claudefs_queue* queue);
/* Starts all requests or none; EAGAIN if they exceed the depth. They run concurrently, in no order. */
int claudefs_submit(claudefs_queue* queue, const struct claudefs_request* requests, size_t count);
/* Waits until `min` requests have completed, none is running, or `timeout_ms` is over (negative: never).
 * Returns the number of completions, at most `capacity`. */
int64_t claudefs_reap(claudefs_queue* queue, struct claudefs_completion* completions, size_t capacity,
                      size_t min, int timeout_ms);
/* A descriptor for poll() that is readable while there are completions. Do not read or close it. */
int claudefs_queue_fd(claudefs_queue* queue);

/* --- KV cache: values by key in a cache volume. The manual is docs/kv-cache.md. --- */

typedef struct claudefs_kv claudefs_kv;
typedef struct claudefs_kv_batch claudefs_kv_batch;

#define CLAUDEFS_KV_PUT 1u
#define CLAUDEFS_KV_GET 2u
#define CLAUDEFS_KV_GET_RANGE 3u /* exactly `length` bytes from `offset` */
#define CLAUDEFS_KV_LOOKUP 4u    /* only the size */
#define CLAUDEFS_KV_BATCH_MAX 65536u

struct claudefs_kv_entry {
  const void* key; /* any 1 to 85 bytes, or up to 255 letters and digits */
  uint64_t key_length;
  void* buffer;
  uint64_t length; /* put: of the value, up to 256 MiB; get: of the buffer */
  uint64_t offset; /* 0, except for CLAUDEFS_KV_GET_RANGE */
  /* The value's size, or a negative errno. ENOENT and ETIMEDOUT are misses; ERANGE: the buffer does not fit.
   */
  int64_t result;
};

/* `path` is the directory of the values, and is created if it is missing. */
int claudefs_kv_open(claudefs_client* client, const char* path, claudefs_kv** kv);
void claudefs_kv_close(claudefs_kv* kv); /* it may outlive its client, and its batches may outlive it */
/* These set every entry's result within `timeout_ms` (negative: no deadline), and return the number of
 * successes. A put replaces a value whole, and may take effect after ETIMEDOUT. A get writes only the buffers
 * of hits. */
int64_t claudefs_kv_put(claudefs_kv* kv, struct claudefs_kv_entry* entries, size_t count, int timeout_ms);
int64_t claudefs_kv_get(claudefs_kv* kv, struct claudefs_kv_entry* entries, size_t count, int timeout_ms);
/* Looks up all keys, and returns the number before the first miss. A later get may still miss them. */
int64_t claudefs_kv_longest_prefix(claudefs_kv* kv, struct claudefs_kv_entry* entries, size_t count,
                                   int timeout_ms);

/* The same without waiting. The entries and their buffers must stay valid until claudefs_kv_release(). */
int claudefs_kv_start(claudefs_kv* kv, unsigned operation, struct claudefs_kv_entry* entries, size_t count,
                      int timeout_ms, claudefs_kv_batch** batch);
/* Sets the results and returns the number of successes, or EINPROGRESS after `timeout_ms` (negative: never).
 */
int64_t claudefs_kv_wait(claudefs_kv_batch* batch, int timeout_ms);
/* Frees a batch, also a running one, without waiting for the cluster. Its buffers are not accessed
 * afterwards. */
void claudefs_kv_release(claudefs_kv_batch* batch);

#ifdef __cplusplus
}
#endif

#endif /* CLAUDEFS_H */
