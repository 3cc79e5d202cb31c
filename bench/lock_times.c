// Preloaded by bench/serial-part: samples how much CPU time a process spends holding each lock.
// The table is the file $LOCK_TIMES/PID.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum {
  kSlots = 1 << 16,
  kMaxProbes = 64,
  kOneIn = 32,
  kLongNanoseconds = 3000,
  kOutlierNanoseconds = 100000
};
struct Slot {
  _Atomic uint64_t lock, nanoseconds, caller, last_thread, is_shared, mean;
};
static struct Slot* table;
static __thread __attribute__((tls_model("initial-exec"))) struct {
  uint64_t random, wall, cpu, weight;
  void *lock, *caller;
  struct Slot* slot;
} sample;

static void open_table(void) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%d", getenv("LOCK_TIMES"), getpid());
  const size_t size = kSlots * sizeof(struct Slot);
  const int file = open(path, O_RDWR | O_CREAT | O_TRUNC, 0600);
  void* const map =
      ftruncate(file, size) ? MAP_FAILED : mmap(0, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  table = map == MAP_FAILED ? NULL : map;
  close(file);
}

__attribute__((constructor)) static void start(void) {
  open_table();
  pthread_atfork(NULL, NULL, open_table);
}

static uint64_t now(clockid_t clock) {
  struct timespec at;
  clock_gettime(clock, &at);
  return at.tv_sec * 1000000000ULL + at.tv_nsec;
}

static struct Slot* slot_of(uint64_t lock) {
  for (uint64_t probe = 0; table != NULL && probe < kMaxProbes; ++probe) {
    struct Slot* const slot = &table[((lock * 0x9e3779b97f4a7c15ULL >> 40) + probe) % kSlots];
    if (slot->lock == 0) slot->lock = lock;
    if (slot->lock == lock) return slot;
  }
  return NULL;
}

// Locks with long holds are timed always, because a sample of their few holds would be noise.
static void acquired(void* lock, void* caller) {
  if (sample.lock != NULL || (sample.slot = slot_of((uint64_t)lock)) == NULL) return;
  sample.random = sample.random * 6364136223846793005ULL + 1442695040888963407ULL;
  sample.weight = sample.slot->mean == 0 || sample.slot->mean > kLongNanoseconds ? 1 : kOneIn;
  if ((sample.random >> 40) % sample.weight != 0) return;
  sample.lock = lock;
  sample.caller = caller;
  sample.cpu = now(CLOCK_THREAD_CPUTIME_ID);
  sample.wall = now(CLOCK_MONOTONIC);
}

// The wall clock is precise for short holds. The CPU clock leaves out preemption.
static void releasing(void* lock) {
  if (sample.lock != lock) return;
  const uint64_t wall = now(CLOCK_MONOTONIC) - sample.wall, cpu = now(CLOCK_THREAD_CPUTIME_ID) - sample.cpu;
  const uint64_t held = wall < cpu ? wall : cpu, thread = (uint64_t)&sample;
  struct Slot* const slot = sample.slot;
  sample.lock = NULL;
  // One outlier, such as an interrupt, must not stand for all holds that were not timed.
  slot->nanoseconds += held + (sample.weight - 1) * (held < kOutlierNanoseconds ? held : kOutlierNanoseconds);
  slot->mean = (63 * slot->mean + held) / 64 + 1;
  slot->caller = (uint64_t)sample.caller;
  if (slot->last_thread != 0 && slot->last_thread != thread) slot->is_shared = 1;
  slot->last_thread = thread;
}

// On x86-64, dlsym() may return the condition variables of glibc 2.2.
static void* next_function(const char* name) {
  void* const versioned = name[8] == 'c' ? dlvsym(RTLD_NEXT, name, "GLIBC_2.3.2") : NULL;
  return versioned != NULL ? versioned : dlsym(RTLD_NEXT, name);
}

#define WRAP(name, parameters, arguments, releases, holds_after)  \
  int name parameters {                                           \
    static int(*real) parameters;                                 \
    if (real == NULL) real = next_function(#name);                \
    if (releases) releasing(lock);                                \
    const int status = real arguments;                            \
    if (holds_after) acquired(lock, __builtin_return_address(0)); \
    return status;                                                \
  }
WRAP(pthread_mutex_lock, (pthread_mutex_t * lock), (lock), 0, status == 0)
WRAP(pthread_mutex_trylock, (pthread_mutex_t * lock), (lock), 0, status == 0)
WRAP(pthread_mutex_unlock, (pthread_mutex_t * lock), (lock), 1, 0)
WRAP(pthread_rwlock_wrlock, (pthread_rwlock_t * lock), (lock), 0, status == 0)
WRAP(pthread_rwlock_unlock, (pthread_rwlock_t * lock), (lock), 1, 0)
WRAP(pthread_cond_wait, (pthread_cond_t * c, pthread_mutex_t* lock), (c, lock), 1, 1)
WRAP(pthread_cond_timedwait, (pthread_cond_t * c, pthread_mutex_t* lock, const struct timespec* t),
     (c, lock, t), 1, 1)
WRAP(pthread_cond_clockwait,
     (pthread_cond_t * c, pthread_mutex_t* lock, clockid_t id, const struct timespec* t), (c, lock, id, t), 1,
     1)
