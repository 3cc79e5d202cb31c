// A preloaded library that crashes its process when that copies exactly the bytes of POISON.
#define _GNU_SOURCE
#include <signal.h>
#include <string.h>

void* memcpy(void* to, const void* from, size_t size) {
  if (size == sizeof POISON - 1 && memcmp(from, POISON, size) == 0) raise(SIGSEGV);
  mempcpy(to, from, size);
  return to;
}
