#include "app/process/large_blocks.h"

#include <sched.h>
#include <sys/mman.h>

#include <algorithm>
#include <string>

#include "base/heap.h"
#include "runtime/cpus.h"

#include <jemalloc/jemalloc.h>

namespace claudefs::app {
namespace {

constexpr std::size_t kLargePage = 2 << 20;
// Unused memory stays for so long: the kernel may have to move others' pages to make a large one.
constexpr ssize_t kKeptMilliseconds = 15'000;

extent_hooks_t usual;
extent_hooks_t in_large_pages;
int first_flags = 0;
int flags_by_cpu[kMaxCpus];  // 0: the first

void* map(extent_hooks_t*, void* at, std::size_t size, std::size_t alignment, bool* zero, bool* commit,
          unsigned arena) {
  void* const block = usual.alloc(&usual, at, size, std::max(alignment, kLargePage), zero, commit, arena);
  if (block != nullptr) (void)::madvise(block, size, MADV_HUGEPAGE);  // small pages do as well
  return block;
}

// 0 if there is no arena.
int make_arena() {
  extent_hooks_t* hooks = &in_large_pages;
  unsigned arena = 0;
  std::size_t length = sizeof(arena);
  if (mallctl("arenas.create", &arena, &length, &hooks, sizeof(void*)) != 0) return 0;
  ssize_t kept = kKeptMilliseconds;
  const std::string setting = "arena." + std::to_string(arena) + ".dirty_decay_ms";
  (void)mallctl(setting.c_str(), nullptr, nullptr, &kept, sizeof(kept));
  return MALLOCX_ARENA(arena) | MALLOCX_TCACHE_NONE;
}

int flags_of_this_cpu() {
  const int flags = flags_by_cpu[static_cast<unsigned>(::sched_getcpu()) % kMaxCpus];
  return flags != 0 ? flags : first_flags;
}

}  // namespace

void prepare_large_blocks() {
  if (mallctl == nullptr) return;  // not jemalloc, for example in sanitizer builds
  extent_hooks_t* hooks = nullptr;
  std::size_t length = sizeof(void*);
  if (mallctl("arena.0.extent_hooks", &hooks, &length, nullptr, 0) != 0) return;
  usual = in_large_pages = *hooks;
  in_large_pages.alloc = map;
  first_flags = make_arena();
  if (first_flags == 0) return;
  // Linux takes a page from the NUMA node that first touches it. An arena for each node keeps reuse local
  // too.
  for (const auto& [node, cpus] : runtime::probe_numa_nodes()) {
    const int flags = node == 0 ? first_flags : make_arena();
    for (const unsigned cpu : cpus) flags_by_cpu[cpu] = flags;
  }
  large_block_flags = flags_of_this_cpu;
}

}  // namespace claudefs::app
