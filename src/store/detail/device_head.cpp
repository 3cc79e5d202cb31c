#include "store/detail/device_head.h"

#include <algorithm>

#include <fmt/format.h>

#include "base/mutant.h"
#include "base/zeros.h"
#include "store/detail/blocks.h"
#include "store/detail/device_table.h"
#include "store/detail/fixed.h"
#include "store/detail/superblock_format.h"
#include "store/detail/zone_head.h"

namespace claudefs::store::detail {
namespace {
using runtime::File;
using runtime::Task;

constexpr u32 kCopy = 4096;
constexpr u32 kCopies = 2;

// Bytes by which the content of a device can be recognized, as in libblkid. The more specific ones come
// first.
struct Mark {
  u32 at;
  std::string_view bytes, name;
};
constexpr Mark kMarks[] = {
    {1080, "\x53\xef", "an ext2, ext3 or ext4 file system"},
    {0, "XFSB", "an XFS file system"},
    {65600, "_BHRfS_M", "a btrfs file system"},
    {4086, "SWAPSPACE2", "swap space"},
    {0, "LUKS\xba\xbe", "a LUKS volume"},
    {24, "LVM2 001", "an LVM volume"},
    {536, "LVM2 001", "an LVM volume"},
    {4096, "\xfc\x4e\x2b\xa9", "a part of a RAID array"},
    {0, "\xfc\x4e\x2b\xa9", "a part of a RAID array"},
    {1024, "\x10\x20\xf5\xf2", "an F2FS file system"},
    {3, "NTFS    ", "an NTFS file system"},
    {82, "FAT32", "a FAT file system"},
    {54, "FAT", "a FAT file system"},
    {512, "EFI PART", "a partition table (GPT)"},
    {4096, "EFI PART", "a partition table (GPT)"},
    {510, "\x55\xaa", "a partition table (MBR)"},
};

bool has_magic(ByteSpan head) {
  return as_text(head).starts_with("CFSB") || as_text(head).substr(kCopy).starts_with("CFSB");
}

Result<Superblock> parse_copy(ByteSpan head, u32 copy) {
  return parse_padded_superblock(head.subspan(u64{copy} * kCopy, kCopy));
}

Error not_empty(const std::string& path, const std::string& what) {
  return {Errc::invalid_argument,
          fmt::format("{} carries {}, and will not be formatted. If nothing on it is needed any more: {}",
                      path, what, how_to_empty(path))};
}
Error not_readable(const std::string& path, const Error& why) {
  if (why.code == Errc::wrong_version) return {why.code, path + ": " + why.text};
  return {why.code,
          fmt::format("{0}: both copies of the superblock are damaged, and the shards there are lost; "
                      "empty it with {1}, and `claudefs server --pair-devices` with the same options "
                      "lets the node make them anew",
                      path, how_to_empty(path))};
}
}  // namespace

Result<Superblock> parse_padded_superblock(ByteSpan block) {
  constexpr u32 kHeader = 16;
  const u64 bytes = u64{kHeader} + get_fixed<u32>(block, 8);
  return parse_superblock(block.first(std::min<u64>(bytes, block.size())));
}

std::string how_to_empty(const std::string& path) {
  return fmt::format("`wipefs --all {0} && dd if=/dev/zero of={0} bs=1M count=1 conv=notrunc`", path);
}

std::string name_of_content(ByteSpan head) {
  if (all_zero(head)) return {};
  for (const Mark& mark : kMarks)
    if (head.size() >= mark.at + mark.bytes.size() &&
        as_text(head).substr(mark.at, mark.bytes.size()) == mark.bytes)
      return std::string(mark.name);
  return "data of somebody else";
}

// The first copy is written first, so it is right if the second one differs.
Task<Result<FoundDirectory>> look_at_device(runtime::Env& env, std::string path) {
  const std::unique_ptr<File> file = co_await open_direct(env, path);
  FoundDirectory out;
  if (as_zoned(*file) != nullptr) {
    out.superblock = co_await look_at_zones(*file, path);
    if (out.superblock) out.names.push_back("shards");
    co_return out;
  }
  const u64 size = co_await file->size();
  if (units_on(size) == 0)
    co_return fail(Errc::no_space, fmt::format("{} has {} KiB only: give a device, or a file, of some GiB",
                                               path, size / 1024));
  co_await file->flush_and_drop_cache();
  Buffer head = Buffer::allocate(kGroupsAt, kCopy);
  co_await file->read_at(0, head.mutable_span());
  Result<Superblock> found = parse_copy(head, 0);
  for (u32 copy = 1; copy < kCopies && !found; ++copy)
    if (Result<Superblock> other = parse_copy(head, copy)) found = std::move(other);
  if (found) {
    out.superblock = *found;
    out.names.push_back("shards");  // a raw device is formatted last, so the node may have run with it
  } else if (has_magic(head)) {
    co_return fail(not_readable(path, found.error()));
  } else if (const std::string what = name_of_content(head);
             !what.empty() && !CFS_MUTANT(store_device_formats_anything)) {
    co_return fail(not_empty(path, what));
  }
  co_return out;
}

Task<Result<void>> write_device_head(runtime::Env& env, std::string path, Superblock superblock) {
  const std::unique_ptr<File> file = co_await open_direct(env, path);
  if (as_zoned(*file) != nullptr) co_return co_await write_zone_head(*file, superblock).result();
  const Buffer bytes = encode_superblock(superblock);
  CFS_CHECK(bytes.size() <= kCopy);
  Buffer copies = aligned_zeros(kCopies * kCopy);
  for (u64 copy = 0; copy < kCopies; ++copy) copy_bytes(bytes, copies.data() + copy * kCopy);
  if (auto* device = dynamic_cast<runtime::BlockDevice*>(file.get())) {
    const Result<void> written = co_await device->write_atomically(0, copies).result();
    if (written || written.error().code != Errc::unsupported) co_return written;
  }
  for (u64 copy = 0; copy < kCopies; ++copy) {
    co_await file->write_at(copy * kCopy, std::vector(1, copies.slice(copy * kCopy, kCopy)));
    co_await file->flush();
  }
  co_return Result<void>();
}

Task<Result<Superblock>> read_device_head(runtime::Env& env, std::string path) {
  const std::unique_ptr<File> file = co_await open_direct(env, path);
  if (as_zoned(*file) != nullptr) co_return co_await read_zone_head(*file).result();
  Buffer head = Buffer::allocate(kCopies * kCopy, kCopy);
  co_await file->read_at(0, head.mutable_span());
  const Result<Superblock> first = parse_copy(head, 0);
  if (!first) co_return fail(first.error());
  const Result<Superblock> second = parse_copy(head, 1);
  if (!second || !(*second == *first))
    co_return fail(Errc::corrupt, "the second copy of the superblock is damaged");
  co_return *first;
}

}  // namespace claudefs::store::detail
