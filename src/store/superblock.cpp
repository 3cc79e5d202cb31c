#include "store/superblock.h"
#include "base/hex.h"

#include <fmt/format.h>

#include "base/crc32c.h"
#include "base/mutant.h"
#include "runtime/replace_file.h"
#include "store/detail/device_head.h"
#include "store/detail/fixed.h"
#include "store/detail/superblock_format.h"
#include "wire/codec.h"

namespace claudefs::store {
namespace {
using namespace detail;
using runtime::Task;

constexpr u32 kSuperblockMagic = 0x42534643;  // "CFSB"
constexpr u16 kVersion = 3;
constexpr u16 kVersionWithoutDisks = 2;
constexpr u16 kVersionLeast = 1;
constexpr u16 kHeader = 16;
constexpr u32 kBytesMax = 4096;

// The content of version 3. It reads older ones as well.
struct SuperblockWithDisks : Superblock {
  static constexpr u8 kVersion = 3;
  static auto fields(auto& self) { return join_fields(Superblock::fields(self), field_list(self.disks)); }
};

// Gives the same text for every way in which the system may refuse.
Error explained(Error error, const std::string& path) {
  const bool refused =
      error.code == Errc::access_denied || error.code == Errc::not_permitted || error.code == Errc::read_only;
  if (refused && error.code != Errc::access_denied && path.starts_with("/dev/"))
    return {Errc::not_permitted,
            fmt::format("{0} is not writable ({1}); if the device is read-only, run `blockdev --setrw {0}`",
                        path, error.text)};
  if (refused)
    return {
        Errc::not_permitted,
        fmt::format("{} is not writable ({}); change its owner or mode, or run as a user who may write it",
                    path, error.text)};
  return error;
}

Result<void> check(const Superblock& found, const DevicePath& where, const Owner& owner) {
  const std::string& directory = where.path;
  if (found.format == 0 || found.format > owner.reads)
    return fail(
        Errc::wrong_version,
        fmt::format("{} has format {}, this claudefs reads formats up to {}; install the release that "
                    "the other nodes run",
                    directory, found.format, owner.reads));
  if (found.cluster != owner.cluster)
    return fail(
        Errc::wrong_cluster,
        fmt::format("{} belongs to cluster {}, not to {}; give the right --{} or an empty {}", directory,
                    hex_text(found.cluster), hex_text(owner.cluster), name_of(found.device_class),
                    where.raw ? "device (this one is after " + how_to_empty(directory) +
                                    ", or `blkzone reset` if it is zoned)"
                              : "directory"));
  if (owner.node != NodeId{} && found.node != owner.node)
    return fail(Errc::wrong_node, fmt::format("{} belongs to node {}, this is node {}; were {} {} swapped?",
                                              directory, found.node, owner.node, name_of(found.device_class),
                                              where.raw ? "devices" : "directories"));
  return {};
}

Task<Result<Superblock>> load(runtime::Env& env, std::string path) {
  // Open it for writing: if the directory has become read-only, refuse it now and not at the first write.
  const std::unique_ptr<runtime::File> file = co_await env.disk().open(path, runtime::OpenMode::read_write);
  Buffer bytes = Buffer::allocate(kBytesMax);
  const std::size_t got = co_await file->read_at(0, bytes.mutable_span());
  const auto parsed = parse_superblock(bytes.span().first(got));
  if (!parsed) co_return fail(parsed.error().code, path + ": " + parsed.error().text);
  co_return *parsed;
}

// True for names that may exist in a directory that was never formatted: the process lock, the cluster file
// of a single node, what a file system puts into its root, and the rest of an interrupted formatting.
bool may_precede(const std::string& name) {
  return name == "lock" || name == "cluster.toml" || name == "cluster.toml.audit" || name == "lost+found" ||
         name == "superblock.tmp";
}

Task<Result<FoundDirectory>> look(runtime::Env& env, std::string directory) {
  co_await env.disk().make_directory(directory);
  FoundDirectory out;
  std::vector<std::string> names = co_await env.disk().list(directory);
  for (std::string& name : names) {
    if (name == "superblock") {
      out.superblock = co_await load(env, directory + "/superblock");
    } else if (!may_precede(name)) {
      out.names.push_back(std::move(name));
    }
  }
  // The process that wrote the superblock may have failed before its name was durable.
  if (out.superblock && !CFS_MUTANT(store_trusts_unsynced_superblock))
    co_await env.disk().sync_directory(directory);
  co_return out;
}
}  // namespace

Buffer detail::encode_superblock(const Superblock& superblock) {
  const bool has_disks = !superblock.disks.empty();
  const Buffer content = has_disks ? wire::encode(SuperblockWithDisks{superblock}) : wire::encode(superblock);
  Buffer file = Buffer::zeros(kHeader + content.size());
  const MutableByteSpan out = file.mutable_span();
  put_fixed<u32>(out, 0, kSuperblockMagic);
  put_fixed<u16>(out, 4, has_disks ? kVersion : kVersionWithoutDisks);
  put_fixed<u16>(out, 6, kHeader);
  put_fixed<u32>(out, 8, static_cast<u32>(content.size()));
  put_fixed<u32>(out, 12, crc32c(content, crc32c(out.first(12))));
  std::copy(content.span().begin(), content.span().end(), out.begin() + kHeader);
  return file;
}

Result<Superblock> detail::parse_superblock(ByteSpan in) {
  constexpr std::string_view kMend = "; empty this node's directories and let it rejoin, or restore the file";
  if (in.size() < kHeader || get_fixed<u32>(in, 0) != kSuperblockMagic || get_fixed<u16>(in, 6) != kHeader)
    return fail(Errc::corrupt, std::string("this is no superblock").append(kMend));
  const u32 length = get_fixed<u32>(in, 8);
  if (length != in.size() - kHeader ||
      crc32c(in.subspan(kHeader), crc32c(in.first(12))) != get_fixed<u32>(in, 12))
    return fail(Errc::corrupt, std::string("the superblock does not check").append(kMend));
  const u16 version = get_fixed<u16>(in, 4);
  if (version < kVersionLeast || version > kVersion)
    return fail(Errc::wrong_version,
                "the superblock was written by another version of claudefs; start that version");
  TRY_ASSIGN(Superblock out, wire::decode<SuperblockWithDisks>(in.subspan(kHeader)));
  if (out.device_class > DeviceClass::fast)
    return fail(Errc::wrong_version, "the superblock has a device class that this claudefs does not know");
  return out;
}

std::string_view name_of(DeviceClass device_class) {
  return device_class == DeviceClass::fast ? "fast" : "data";
}

Task<Result<FoundDirectory>> look_for_superblock(runtime::Env& env, DevicePath where, Owner owner) {
  Result<FoundDirectory> found;
  if (where.raw)
    found = co_await look_at_device(env, where.path).result();
  else
    found = co_await look(env, where.path).result();
  if (!found) co_return fail(explained(std::move(found.error()), where.path));
  if (found->superblock) co_await check(*found->superblock, where, owner);
  co_return found;
}

Task<Result<void>> write_superblock(runtime::Env& env, DevicePath where, Superblock superblock) {
  Result<void> written;
  if (where.raw)
    written = co_await write_device_head(env, where.path, std::move(superblock)).result();
  else
    written =
        co_await runtime::replace_file(&env.disk(), where.path + "/superblock", encode_superblock(superblock))
            .result();
  if (!written) co_return fail(explained(std::move(written.error()), where.path));
  co_return Result<void>();
}

Task<Result<void>> verify_superblock(runtime::Env& env, DevicePath where, Superblock opened) {
  if (CFS_MUTANT(store_scrub_skips_superblock)) co_return Result<void>();
  const std::string path = where.raw ? where.path : where.path + "/superblock";
  Result<Superblock> found;
  if (where.raw)
    found = co_await read_device_head(env, path).result();
  else
    found = co_await load(env, path).result();
  if (found) opened.format = found->format;  // the node may just be raising it
  if (found && *found == opened) co_return Result<void>();
  if (found)
    co_return fail(
        Errc::wrong_node,
        fmt::format("{} belongs to another {} directory now, of node {}; stop this node and put its "
                    "own directory back",
                    path, name_of(found->device_class), found->node));
  if (found.error().code != Errc::corrupt) co_return fail(found.error());
  co_await write_superblock(env, where, opened);
  co_return fail(Errc::corrupt, path + ": the superblock did not check and was written anew");
}

}  // namespace claudefs::store
