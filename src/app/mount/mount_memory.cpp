#include "app/mount/mount_memory.h"

#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "base/units.h"

namespace claudefs::app {
namespace {

constexpr u64 kLifeBytes = 64_KiB;  // a page at least
// Only addresses: pages exist once they are used.
constexpr u64 kMaxMountMemory = 256_GiB, kMinMountMemory = 1_GiB;
constexpr int kPopulateWrite = 23;  // MADV_POPULATE_WRITE, Linux 5.14

u64 soft_limit(int resource) {
  rlimit limit{};
  return ::getrlimit(resource, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

void populate_pages(MutableByteSpan bytes) {
  if (::madvise(bytes.data(), bytes.size(), kPopulateWrite) != 0) std::ranges::fill(bytes, std::byte{});
}

}  // namespace

Result<std::shared_ptr<MountMemory>> MountMemory::create() {
  const u64 bytes =
      std::bit_floor(std::min({kMaxMountMemory, soft_limit(RLIMIT_FSIZE), soft_limit(RLIMIT_AS) / 4}));
  if (bytes < kMinMountMemory)
    return fail(Errc::no_space, "`ulimit -f` must allow 1 GiB, and `ulimit -v` 4 GiB");
  const int descriptor = ::memfd_create("claudefs-recovery", MFD_CLOEXEC);
  if (descriptor < 0) return fail_errno(errno, "memfd_create");
  if (::fchmod(descriptor, 0600) == 0 && ::ftruncate(descriptor, static_cast<off_t>(bytes)) == 0)
    return open(descriptor);
  const int error = errno;
  ::close(descriptor);
  return fail_errno(error, "size the shared memory");
}

Result<std::shared_ptr<MountMemory>> MountMemory::open(int descriptor) {
  struct stat status{};
  const u64 bytes = ::fstat(descriptor, &status) == 0 ? static_cast<u64>(status.st_size) : 0;
  void* const begin = bytes < kMinMountMemory
                          ? MAP_FAILED
                          : ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
  if (begin == MAP_FAILED) {
    const int error = bytes < kMinMountMemory ? EINVAL : errno;
    ::close(descriptor);
    return fail_errno(error, "map the shared memory");
  }
  (void)::madvise(begin, bytes, MADV_DONTDUMP);
  return std::make_shared<MountMemory>(descriptor, MutableByteSpan(static_cast<std::byte*>(begin), bytes));
}

MountMemory::MountMemory(int descriptor, MutableByteSpan bytes) : descriptor_(descriptor), bytes_(bytes) {}

// The mapping stays for the life of the process, because buffers and signal handlers may refer to it.
MountMemory::~MountMemory() { ::close(descriptor_); }

const std::shared_ptr<client::RecordStore>& MountMemory::records(unsigned site) {
  if (records_.at(site) != nullptr) return records_[site];
  const std::size_t share = bytes_.size() / kSites;
  client::RecordMemory memory{
      .bytes = bytes_.subspan(site * share + kLifeBytes, share - kLifeBytes),
      .populate = populate_pages,
      .release = [](MutableByteSpan bytes) { (void)::madvise(bytes.data(), bytes.size(), MADV_REMOVE); }};
  return records_[site] = std::make_shared<client::RecordStore>(std::move(memory));
}

}  // namespace claudefs::app
