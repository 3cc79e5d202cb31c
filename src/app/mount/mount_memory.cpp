#include "app/mount/mount_memory.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

#include "base/check.h"
#include "base/units.h"

namespace claudefs::app {
namespace {

// Only addresses: pages exist once they are used.
constexpr u64 kMaxMountMemory = 256_GiB, kMinMountMemory = 1_GiB;
constexpr u64 kLifeBytes = 4_KiB, kRecordsBegin = 2_MiB;
constexpr int kPopulateWrite = 23;  // MADV_POPULATE_WRITE, Linux 5.14

u64 soft_limit(int resource) {
  rlimit limit{};
  return ::getrlimit(resource, &limit) == 0 ? limit.rlim_cur : RLIM_INFINITY;
}

void populate_pages(MutableByteSpan bytes) {
  if (::madvise(bytes.data(), bytes.size(), kPopulateWrite) != 0) std::ranges::fill(bytes, std::byte{});
}

}  // namespace

void MountLife::enter(MountPhase next) {
  using enum MountPhase;
  const MountPhase last = phase.exchange(next);
  CFS_CHECK((next == serving && last != serving) || (next == pausing && last == serving) ||
            (next == upgrading && (last == pausing || last == starting)) ||
            (next == restarting && last != starting));
}

Result<MountMemory> MountMemory::create(bool has_records) {
  const u64 most =
      std::bit_floor(std::min({kMaxMountMemory, soft_limit(RLIMIT_FSIZE), soft_limit(RLIMIT_AS) / 4}));
  if (most < (has_records ? kMinMountMemory : kLifeBytes))
    return fail(Errc::no_space, "`ulimit -f` must allow 1 GiB, and `ulimit -v` 4 GiB");
  const int descriptor = ::memfd_create("claudefs-recovery", MFD_CLOEXEC);
  if (descriptor < 0 || ::fchmod(descriptor, 0600) != 0 ||
      ::ftruncate(descriptor, static_cast<off_t>(has_records ? most : kLifeBytes)) != 0)
    return fail_errno(errno, "make the shared memory");
  return open(descriptor);
}

Result<MountMemory> MountMemory::open(int descriptor) {
  struct stat status{};
  const bool is_memory = ::fcntl(descriptor, F_GET_SEALS) >= 0 && ::fstat(descriptor, &status) == 0;
  const auto bytes = static_cast<std::size_t>(is_memory ? status.st_size : 0);
  void* const begin = ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, 0);
  if (begin == MAP_FAILED) return fail_errno(errno, "map the shared memory");
  (void)::madvise(begin, bytes, MADV_DONTDUMP);
  MountMemory out;
  out.descriptor_ = descriptor;
  out.bytes_ = {static_cast<std::byte*>(begin), bytes};
  return out;
}

MountLife& MountMemory::life() const {
  static MountLife unshared;
  return bytes_.empty() ? unshared : *reinterpret_cast<MountLife*>(bytes_.data());
}

bool MountMemory::has_records() const { return bytes_.size() >= kMinMountMemory; }

const std::shared_ptr<client::RecordStore>& MountMemory::records(unsigned site) {
  if (records_.at(site) != nullptr || !has_records()) return records_[site];
  const std::size_t share = (bytes_.size() - kRecordsBegin) / kSites;
  client::RecordMemory memory{
      .bytes = bytes_.subspan(kRecordsBegin + site * share, share),
      .populate = populate_pages,
      .release = [](MutableByteSpan bytes) { (void)::madvise(bytes.data(), bytes.size(), MADV_REMOVE); }};
  return records_[site] = std::make_shared<client::RecordStore>(std::move(memory));
}

}  // namespace claudefs::app
