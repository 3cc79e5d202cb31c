// Attributes of NFS 4: a bitmap that says which, and their values one behind the other.
#pragma once

#include "access/nfs/detail/context.h"
#include "access/nfs/detail/type.h"
#include "access/nfs/v4/acl.h"
#include "access/nfs/v4/types.h"

namespace claudefs::access::nfs::v4 {

using Bitmap = std::vector<u32>;
inline bool has(const Bitmap& bits, u32 number) {
  return number / 32 < bits.size() && (bits[number / 32] >> number % 32 & 1) != 0;
}
void add(Bitmap& bits, u32 number);
bool is_only(const Bitmap& bits, u32 number);

enum Attribute : u32 {
  kSupported = 0,
  kType = 1,
  kHandleExpires = 2,
  kChange = 3,
  kSize = 4,
  kHardLinks = 5,
  kSymbolicLinks = 6,
  kNamedAttributes = 7,
  kFileSystem = 8,
  kUniqueHandles = 9,
  kLeaseTime = 10,
  kReadError = 11,
  kAcl = 12,
  kAclSupport = 13,
  kCanSetTime = 15,
  kIgnoresCase = 16,
  kKeepsCase = 17,
  kChownRestricted = 18,
  kHandle = 19,
  kFile = 20,
  kFilesAvailable = 21,
  kFilesFree = 22,
  kFilesTotal = 23,
  kHomogeneous = 26,
  kSizeMost = 27,
  kLinksMost = 28,
  kNameMost = 29,
  kReadMost = 30,
  kWriteMost = 31,
  kMode = 33,
  kNoTruncation = 34,
  kLinks = 35,
  kOwner = 36,
  kGroup = 37,
  kDevice = 41,
  kSpaceAvailable = 42,
  kSpaceFree = 43,
  kSpaceTotal = 44,
  kSpaceUsed = 45,
  kAccessed = 47,
  kSetAccessed = 48,
  kTimeStep = 51,
  kChanged = 52,
  kModified = 53,
  kSetModified = 54,
  kMountedOnFile = 55,
  kLayoutsOfVolume = 62,
  kLayoutsOfFile = 64,
  kLayoutBlock = 65,
  kLayoutThreshold = 68,
  kSupportedAtExclusive = 75,
  kModeAndUmask = 81,  // RFC 8275
  kHasXattrs = 82,
};

// Clients are told users and groups by number: names differ from machine to machine.
std::string name_of(u32 id);
std::optional<u32> id_of(const std::string& name);

// A value with its bitmap, as it is sent.
struct Values {
  Bitmap which;
  Buffer bytes;
  static auto fields(auto& self) { return field_list(self.which, self.bytes); }
};

// What attributes are read from.
struct Described {
  client::Inode inode;
  Buffer handle;
  u64 file_system = 0;  // the volume; 0: the directories above the exports
  std::optional<client::FileSystemUsage> usage;
  PosixLists lists = {};  // empty: the mode says it all
  u64 change_plus = 0;    // makes a file look changed
};
// True if usage() has to be asked for these.
bool asks_for_space(const Bitmap& wanted);
Values describe(const Described& of, const Bitmap& wanted);

struct NewAttributes {
  client::AttributeChange change;
  u16 umask = 0;  // used if the directory hands on no access control list
  std::optional<AclEntries> acl;
  std::optional<std::string> owner, group;  // as the client calls them; `change` gets their numbers later
  Bitmap set;
};
// Errors: attribute_unsupported, invalid, bad_xdr, file_too_big
std::expected<NewAttributes, Status> read_new(const Values& values);

}  // namespace claudefs::access::nfs::v4
