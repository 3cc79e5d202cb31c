/* Writes a file of a volume to standard output, with a batch of reads in flight.
 *
 *   cc parallel_cat.c $(pkg-config --cflags --libs claudefs) -o parallel_cat
 *   ./parallel_cat dir/file volume=default cluster=/etc/claudefs/cluster.toml
 */
#include <claudefs.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { kDepth = 16, kBlock = 1 << 20 };
static char blocks[kDepth][kBlock];

static int64_t check(int64_t result, const char* doing) {
  if (result >= 0) return result;
  fprintf(stderr, "%s: %s\n", doing, claudefs_last_error());
  exit(1);
}

/* Returns 0 at the end of the file. */
static int copy_batch(claudefs_queue* queue, claudefs_fd file, uint64_t offset) {
  struct claudefs_request requests[kDepth];
  struct claudefs_completion completions[kDepth];
  int64_t results[kDepth];
  for (uint64_t i = 0; i < kDepth; ++i)
    requests[i] = (struct claudefs_request){.opcode = CLAUDEFS_READ,
                                            .file = file,
                                            .buffer = blocks[i],
                                            .length = kBlock,
                                            .offset = offset + i * kBlock,
                                            .user_data = i};
  check(claudefs_submit(queue, requests, kDepth), "submit");
  check(claudefs_reap(queue, completions, kDepth, kDepth, -1), "reap");
  for (int i = 0; i < kDepth; ++i) results[completions[i].user_data] = completions[i].result;
  for (int i = 0; i < kDepth; ++i) {
    if (results[i] < 0) {
      fprintf(stderr, "read: %s\n", strerror((int)-results[i]));
      exit(1);
    }
    fwrite(blocks[i], 1, (size_t)results[i], stdout);
    if (results[i] < kBlock) return 0;
  }
  return 1;
}

int main(int argc, char** argv) {
  if (argc < 2) {
    fprintf(stderr, "usage: %s PATH [OPTION=VALUE...]\n", argv[0]);
    return 2;
  }
  claudefs_client* client;
  claudefs_queue* queue;
  check(claudefs_connect((const char* const*)argv + 2, &client), "connect");
  const claudefs_fd file = check(claudefs_open(client, argv[1], O_RDONLY, 0), argv[1]);
  check(claudefs_queue_create(client, kDepth, &queue), "create a queue");
  for (uint64_t offset = 0; copy_batch(queue, file, offset);) offset += (uint64_t)kDepth * kBlock;
  claudefs_queue_destroy(queue);
  check(claudefs_disconnect(client), "disconnect"); /* also closes the file */
  return fflush(stdout) == 0 && !ferror(stdout) ? 0 : 1;
}
