#include "access/nfs/v4/attributes.h"

#include <sys/sysmacros.h>

#include <array>
#include <charconv>
#include <limits>

#include <fmt/format.h>

#include "access/nfs/v4/layout_types.h"

namespace claudefs::access::nfs::v4 {
namespace {

constexpr u64 kTransfer = 1 << 20;
constexpr std::array kReadable = {kSupported,
                                  kType,
                                  kHandleExpires,
                                  kChange,
                                  kSize,
                                  kHardLinks,
                                  kSymbolicLinks,
                                  kNamedAttributes,
                                  kFileSystem,
                                  kUniqueHandles,
                                  kLeaseTime,
                                  kReadError,
                                  kAcl,
                                  kAclSupport,
                                  kCanSetTime,
                                  kIgnoresCase,
                                  kKeepsCase,
                                  kChownRestricted,
                                  kHandle,
                                  kFile,
                                  kFilesAvailable,
                                  kFilesFree,
                                  kFilesTotal,
                                  kHomogeneous,
                                  kSizeMost,
                                  kLinksMost,
                                  kNameMost,
                                  kReadMost,
                                  kWriteMost,
                                  kMode,
                                  kNoTruncation,
                                  kLinks,
                                  kOwner,
                                  kGroup,
                                  kDevice,
                                  kSpaceAvailable,
                                  kSpaceFree,
                                  kSpaceTotal,
                                  kSpaceUsed,
                                  kAccessed,
                                  kTimeStep,
                                  kChanged,
                                  kModified,
                                  kMountedOnFile,
                                  kLayoutsOfVolume,
                                  kLayoutsOfFile,
                                  kLayoutBlock,
                                  kLayoutThreshold,
                                  kSupportedAtExclusive,
                                  kHasXattrs};
constexpr std::array kWritable = {kSize,  kAcl,         kMode,        kOwner,
                                  kGroup, kSetAccessed, kSetModified, kModeAndUmask};

Bitmap bitmap_of(const auto& numbers) {
  Bitmap out;
  for (const u32 number : numbers) add(out, number);
  return out;
}

const Bitmap& supported() {
  static const Bitmap bits = [] {
    Bitmap out = bitmap_of(kReadable);
    add(out, kSetAccessed);
    add(out, kSetModified);
    add(out, kModeAndUmask);
    return out;
  }();
  return bits;
}

Time time_of(const meta::Time& time) { return {time.seconds, time.nanoseconds}; }

void put_of_server(XdrWriter& out, u32 number) {
  switch (number) {
    case kSupported:
      return out.put(supported());
    case kSupportedAtExclusive:
      // The times hold the verifier. Left out here, they are set by the client after the OPEN.
      return out.put(bitmap_of(std::array{kSize, kAcl, kMode, kOwner, kGroup, kModeAndUmask}));
    case kHandleExpires:
    case kReadError:
      return out.put(u32{0});  // never; none
    case kAclSupport:
      return out.put(u32{3});  // entries that allow and that deny
    case kLeaseTime:
      return out.put(kToldLeaseSeconds);
    case kNamedAttributes:
    case kIgnoresCase:
      return out.put(false);
    case kSizeMost:
      return out.put(static_cast<u64>(std::numeric_limits<i64>::max()));
    case kLinksMost:
      return out.put(u32{65'000});
    case kNameMost:
      return out.put(u32{255});
    case kReadMost:
    case kWriteMost:
      return out.put(kTransfer);
    case kLayoutsOfVolume:
    case kLayoutsOfFile:
      return out.put(std::vector<u32>{kFlexibleFiles});
    case kLayoutBlock:
      return out.put(static_cast<u32>(kTransfer));
    case kLayoutThreshold:
      return out.put(std::vector{LayoutThreshold()});
    case kTimeStep:
      return out.put(Time{0, 1});
    default:
      return out.put(true);  // all others say that the server can do something
  }
}

void put_of_space(XdrWriter& out, u32 number, const client::FileSystemUsage& usage) {
  switch (number) {
    case kFilesTotal:
      return out.put(usage.inodes_used + usage.inodes_free);
    case kFilesFree:
    case kFilesAvailable:
      return out.put(usage.inodes_free);
    case kSpaceTotal:
      return out.put(usage.total_bytes);
    default:
      return out.put(usage.free_bytes);
  }
}

bool is_of_space(u32 number) {
  return number == kFilesAvailable || number == kFilesFree || number == kFilesTotal ||
         number == kSpaceAvailable || number == kSpaceFree || number == kSpaceTotal;
}

void put(XdrWriter& out, u32 number, const Described& of) {
  const client::Inode& inode = of.inode;
  switch (number) {
    case kType:
      return out.put(detail::type_of(inode.type));
    case kChange:
      return out.put(change_of(inode) + of.change_plus);
    case kSize:
      return out.put(inode.size);
    case kAcl:
      return out.put(
          acl_of(of.lists.access.empty() ? PosixLists{detail::list_of_mode(inode.mode), {}} : of.lists,
                 inode.type == client::FileType::directory));
    case kFileSystem:
      out.put(of.file_system);
      return out.put(u64{0});
    case kHandle:
      return out.put(of.handle);
    case kFile:
    case kMountedOnFile:
      return out.put(inode.id);
    case kMode:
      return out.put(u32{inode.mode});
    case kLinks:
      return out.put(inode.nlink);
    case kOwner:
      return out.put(name_of(inode.uid));
    case kGroup:
      return out.put(name_of(inode.gid));
    case kDevice:
      out.put(u32{gnu_dev_major(inode.rdev)});
      return out.put(u32{gnu_dev_minor(inode.rdev)});
    case kSpaceUsed:
      return out.put(inode.allocated_bytes);
    case kAccessed:
      return out.put(time_of(inode.accessed));
    case kChanged:
      return out.put(time_of(inode.changed));
    case kModified:
      return out.put(time_of(inode.modified));
    default:
      if (is_of_space(number)) return put_of_space(out, number, of.usage.value_or(client::FileSystemUsage()));
      return put_of_server(out, number);
  }
}

void read_time(XdrReader& in, std::optional<meta::Time>& given, bool& now) {
  const u32 how = in.number();
  if (how > 1) in.spoil();
  now = how == 0;
  if (now) return;
  Time time;
  in.get(time);
  if (time.nanoseconds >= 1'000'000'000) in.spoil();
  given = meta::Time{time.seconds, time.nanoseconds};
}

Status read_one(XdrReader& in, u32 number, NewAttributes& to) {
  client::AttributeChange& out = to.change;
  switch (number) {
    case kAcl: {
      std::expected<AclEntries, Status> acl = read_acl(in);
      if (!acl) return acl.error();
      to.acl = std::move(*acl);
      break;
    }
    case kSize:
      in.get(out.size.emplace());
      break;
    case kMode:
      out.mode = static_cast<u16>(in.number() & 07777);
      break;
    case kModeAndUmask:
      out.mode = static_cast<u16>(in.number() & 07777);
      to.umask = static_cast<u16>(in.number() & 0777);
      break;
    case kOwner:
      in.get(to.owner.emplace());
      break;
    case kGroup:
      in.get(to.group.emplace());
      break;
    case kSetAccessed:
      read_time(in, out.accessed, out.accessed_now);
      break;
    case kSetModified:
      read_time(in, out.modified, out.modified_now);
      break;
    default:
      return has(supported(), number) ? Status::invalid : Status::attribute_unsupported;
  }
  return in.ok() ? Status::ok : Status::bad_xdr;
}

}  // namespace

void add(Bitmap& bits, u32 number) {
  if (bits.size() <= number / 32) bits.resize(number / 32 + 1);
  bits[number / 32] |= u32{1} << number % 32;
}

bool is_only(const Bitmap& bits, u32 number) {
  Bitmap one;
  add(one, number);
  one.resize(std::max(one.size(), bits.size()));
  return bits == one;
}

std::string name_of(u32 id) { return fmt::format("{}", id); }

std::optional<u32> id_of(const std::string& name) {
  u32 id = 0;
  const char* end = name.data() + name.size();
  const auto [rest, error] = std::from_chars(name.data(), end, id);
  return error == std::errc() && rest == end && !name.empty() ? std::optional(id) : std::nullopt;
}

bool asks_for_space(const Bitmap& wanted) {
  for (const u32 number : kReadable)
    if (is_of_space(number) && has(wanted, number)) return true;
  return false;
}

Values describe(const Described& of, const Bitmap& wanted) {
  Values out;
  XdrWriter bytes;
  for (const u32 number : kReadable) {  // in ascending order
    if (!has(wanted, number)) continue;
    add(out.which, number);
    put(bytes, number, of);
  }
  std::vector<Buffer> pieces = std::move(bytes).finish();
  if (!pieces.empty()) out.bytes = std::move(pieces.front());
  return out;
}

std::expected<NewAttributes, Status> read_new(const Values& values) {
  NewAttributes out;
  out.set = values.which;
  XdrReader in(values.bytes);
  for (u32 number = 0; number < values.which.size() * 32; ++number) {
    if (!has(values.which, number)) continue;
    const Status status = read_one(in, number, out);
    if (status != Status::ok) return std::unexpected(status);
  }
  if (in.left() != 0) return std::unexpected(Status::bad_xdr);
  if (has(out.set, kMode) && has(out.set, kModeAndUmask)) return std::unexpected(Status::invalid);
  return out;
}

}  // namespace claudefs::access::nfs::v4
