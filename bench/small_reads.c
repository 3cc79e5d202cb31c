/* Random 4 KiB reads a second, for bench/library. usage: small_reads mount|call|queue PATH SIZE SECONDS */
#define _GNU_SOURCE
#include <claudefs.h>
#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { kBlock = 4096, kDepth = 16 };
static claudefs_client* client;
static int64_t file;
static long blocks;
static double end;

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void* read_in_thread(void* count) {
  unsigned seed = (unsigned)(uintptr_t)count;
  _Alignas(kBlock) char buffer[kBlock];
  long done = 0;
  for (; now() < end; ++done) {
    const long offset = rand_r(&seed) % blocks * kBlock;
    if ((client ? claudefs_pread(client, file, buffer, kBlock, offset)
                : pread(file, buffer, kBlock, offset)) != kBlock)
      errx(1, "a read has failed");
  }
  *(long*)count = done;
  return NULL;
}

static long read_in_threads(void) {
  pthread_t threads[kDepth];
  long counts[kDepth], total = 0;
  for (int i = 0; i < kDepth; ++i) pthread_create(&threads[i], NULL, read_in_thread, &counts[i]);
  for (int i = 0; i < kDepth; ++i) {
    pthread_join(threads[i], NULL);
    total += counts[i];
  }
  return total;
}

static long read_in_queue(void) {
  static char buffers[kDepth][kBlock];
  struct claudefs_request requests[kDepth];
  struct claudefs_completion done[kDepth];
  claudefs_queue* queue;
  long total = 0;
  claudefs_queue_create(client, kDepth, &queue);
  for (int i = 0; i < kDepth; ++i) done[i] = (struct claudefs_completion){i, kBlock};
  for (int64_t idle = kDepth; now() < end; total += idle) {
    for (int i = 0; i < idle; ++i) {
      const uint64_t slot = done[i].user_data;
      if (done[i].result != kBlock) errx(1, "a read has failed");
      requests[i] = (struct claudefs_request){
          CLAUDEFS_READ, 0, file, buffers[slot], kBlock, rand() % blocks * kBlock, slot};
    }
    if (claudefs_submit(queue, requests, idle) < 0) errx(1, "%s", claudefs_last_error());
    idle = claudefs_reap(queue, done, kDepth, kDepth / 2, -1);
  }
  claudefs_queue_destroy(queue);
  return total;
}

int main(int argc, char** argv) {
  if (argc != 5) errx(2, "usage: small_reads mount|call|queue PATH SIZE SECONDS");
  if (strcmp(argv[1], "mount") != 0 && claudefs_connect(NULL, &client) < 0)
    errx(1, "%s", claudefs_last_error());
  file = client ? claudefs_open(client, argv[2], O_RDONLY, 0) : open(argv[2], O_RDONLY | O_DIRECT);
  if (file < 0) errx(1, "cannot open %s", argv[2]);
  blocks = atol(argv[3]) / kBlock;
  end = now() + atof(argv[4]);
  printf("%f\n",
         (double)(strcmp(argv[1], "queue") == 0 ? read_in_queue() : read_in_threads()) / atof(argv[4]));
  return claudefs_disconnect(client) < 0;
}
