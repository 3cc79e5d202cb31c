/* The C API beside a mount, for test_libraries.py. usage: libclaudefs_test MOUNT */
#define _GNU_SOURCE
#include <claudefs.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXPECT(call, expected) expect((int64_t)(call), (expected), #call, __LINE__)
static void expect(int64_t got, int64_t expected, const char* call, int line) {
  if (got == expected) return;
  fprintf(stderr, "line %d: %s is %ld, not %ld (%s)\n", line, call, got, expected, claudefs_last_error());
  _exit(1);
}

/* Programs and the Python package have these sizes compiled in. */
_Static_assert(sizeof(struct claudefs_stat) == 152 && sizeof(struct claudefs_dirent) == 408, "ABI");
_Static_assert(sizeof(struct claudefs_request) == 48 && sizeof(struct claudefs_statfs) == 64, "ABI");

static claudefs_client* client;

static void queue_limits_and_errors(void) {
  claudefs_queue* queue;
  char text[8] = "";
  const claudefs_fd file = claudefs_open(client, "c-queue", O_RDWR | O_CREAT, 0644);
  EXPECT(claudefs_queue_create(client, 2, &queue), 0);
  struct pollfd ready = {claudefs_queue_fd(queue), POLLIN, 0};
  struct claudefs_request requests[] = {{CLAUDEFS_WRITE, 0, file, "hello", 5, 0, 0},
                                        {CLAUDEFS_READ, 0, file + 99, text, 8, 0, 1},
                                        {99, 0, file, text, 8, 0, 2}};
  struct claudefs_completion done[2];
  EXPECT(claudefs_submit(queue, requests + 1, 2), -EINVAL);
  EXPECT(claudefs_reap(queue, done, 2, 2, -1), 0);
  EXPECT(claudefs_submit(queue, requests, 2), 0);
  EXPECT(claudefs_submit(queue, requests, 1), -EAGAIN);
  EXPECT(poll(&ready, 1, 60000), 1);
  EXPECT(claudefs_reap(queue, done, 2, 2, -1), 2);
  EXPECT(poll(&ready, 1, 0), 0);
  for (int i = 0; i < 2; ++i) EXPECT(done[i].result, done[i].user_data == 0 ? 5 : -EBADF);
  EXPECT(claudefs_publish(client, file, "c-second-name", 0), -EINVAL);
  requests[1].file = file;
  EXPECT(claudefs_submit(queue, requests + 1, 1), 0);
  EXPECT(claudefs_close(client, file), 0); /* waits for the read */
  EXPECT(strcmp(text, "hello"), 0);
  EXPECT(claudefs_close(client, file), -EBADF);
  EXPECT(claudefs_stat(client, NULL, NULL, 0), -EINVAL);
  EXPECT(claudefs_readlink(client, "c-queue", text, 8), -EINVAL);
  claudefs_queue_destroy(queue);
}

/* exit() writes back what a program has not closed, and does not touch the parent's session. */
static void child_exits_without_closing(void) {
  const pid_t child = fork();
  if (child == 0) {
    EXPECT(claudefs_mkdir(client, "never", 0777), -ENOTCONN);
    EXPECT(claudefs_connect(NULL, &client), 0);
    EXPECT(claudefs_pwrite(client, claudefs_open(client, "c-child", O_WRONLY | O_CREAT, 0644), "kept", 4, 0),
           4);
    exit(0);
  }
  int status = -1;
  char text[8] = "";
  waitpid(child, &status, 0);
  EXPECT(status, 0);
  EXPECT(read(open("c-child", O_RDONLY), text, sizeof text), 4);
  EXPECT(claudefs_access(client, "c-child", R_OK), 0);
}

static void* wait_for_lock(void* file) {
  const int result = claudefs_flock(client, *(claudefs_fd*)file, LOCK_EX);
  EXPECT(result == -EINTR || result == -ENOTCONN, 1);
  return NULL;
}

static void shutdown_ends_waits(void) {
  EXPECT(flock(open("c-queue", O_RDONLY), LOCK_EX), 0);
  claudefs_fd file = claudefs_open(client, "c-queue", O_RDONLY, 0);
  EXPECT(claudefs_pwrite(client, file, "x", 1, 0), -EBADF);
  EXPECT(claudefs_flock(client, file, LOCK_SH | LOCK_NB), -EWOULDBLOCK);
  pthread_t waiter;
  pthread_create(&waiter, NULL, wait_for_lock, &file);
  usleep(200000);
  EXPECT(claudefs_shutdown(client), 0);
  pthread_join(waiter, NULL);
  EXPECT(claudefs_fsync(client, file), -ENOTCONN);
}

int main(int argc, char** argv) {
  EXPECT(argc == 2 && chdir(argv[1]) == 0, 1);
  EXPECT(claudefs_api_version(), CLAUDEFS_API_VERSION);
  EXPECT(claudefs_connect(NULL, &client), 0);
  queue_limits_and_errors();
  child_exits_without_closing();
  shutdown_ends_waits();
  EXPECT(claudefs_disconnect(client), 0);
  return 0;
}
