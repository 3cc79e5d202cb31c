// What the static libraries want of glibc 2.35 and 2.36. With these functions programs start
// with glibc 2.34, too. They are hidden: shared libraries go on with those of their glibc.
#include <dlfcn.h>
#include <link.h>
#include <sys/random.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>

extern const ElfW(Ehdr) __ehdr_start
    __attribute__((visibility("hidden")));  // of this program; from the linker

namespace {
struct Search {
  std::uintptr_t code;
  void* frames = nullptr;
};

// Finds the table of frames of a program or library, if the code lies there.
bool look(Search& search, std::uintptr_t base, const ElfW(Phdr) * headers, std::size_t count) {
  std::uintptr_t frames = 0;
  bool is_here = false;
  for (std::size_t i = 0; i < count; ++i) {
    const std::uintptr_t begin = base + headers[i].p_vaddr;
    if (headers[i].p_type == PT_GNU_EH_FRAME) frames = begin;
    if (headers[i].p_type == PT_LOAD && search.code - begin < headers[i].p_memsz) is_here = true;
  }
  if (is_here) search.frames = reinterpret_cast<void*>(frames);
  return is_here;
}

int look_in_library(dl_phdr_info* info, std::size_t, void* search) {
  return look(*static_cast<Search*>(search), info->dlpi_addr, info->dlpi_phdr, info->dlpi_phnum) ? 1 : 0;
}
}  // namespace

extern "C" {

// For each frame that an exception passes. Nearly all are of this program, which is found without a lock.
// libgcc reads only the place of the table of frames.
__attribute__((visibility("hidden"))) int _dl_find_object(void* code, dl_find_object* found) noexcept {
  Search search{reinterpret_cast<std::uintptr_t>(code)};
  const auto own = reinterpret_cast<std::uintptr_t>(&__ehdr_start);
  const auto* headers = reinterpret_cast<const ElfW(Phdr)*>(own + __ehdr_start.e_phoff);
  if (!look(search, own, headers, __ehdr_start.e_phnum)) dl_iterate_phdr(look_in_library, &search);
  *found = {};
  found->dlfo_eh_frame = search.frames;
  return search.frames ? 0 : -1;
}

// For the hash salt of Expat.
__attribute__((visibility("hidden"))) void arc4random_buf(void* buffer, std::size_t size) noexcept {
  constexpr std::size_t kEntropyMax = 256;  // for one call
  for (std::size_t done = 0; done < size; done += kEntropyMax)
    if (getentropy(static_cast<char*>(buffer) + done, std::min(size - done, kEntropyMax)) != 0)
      std::abort();  // it fails only before Linux 3.17
}

// For std::random_device.
__attribute__((visibility("hidden"))) std::uint32_t arc4random() noexcept {
  std::uint32_t value;
  arc4random_buf(&value, sizeof value);
  return value;
}
}
