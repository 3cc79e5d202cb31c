// Access control lists of NFS 4 (RFC 8881, section 6), and the POSIX ones that mean the same.
//
// The first entry that names a caller and a right decides, and what no entry allows is denied. So a POSIX
// list becomes an entry for each of its own, in the order in which POSIX asks them, each with a second one
// that denies what a later entry would allow.
//
// The other way round a POSIX list must never allow what the client's list denies: a file must not look more
// secure than it is. It may allow less. With POSIX who has an entry gets nothing by a group's.
#pragma once

#include <expected>

#include "access/nfs/detail/posix_lists.h"
#include "access/nfs/v4/types.h"

namespace claudefs::access::nfs::v4 {

struct AclEntry {
  enum class Type : u32 { allow = 0, deny = 1 };  // audit and alarm are not there
  enum Flag : u32 {
    kForFiles = 0x1,  // what is made in the directory gets the entry
    kForDirectories = 0x2,
    kNotItself = 0x8,  // the entry is not for the directory
    kNamesGroup = 0x40,
  };
  enum Right : u32 {
    kReadData = 0x1,
    kWriteData = 0x2,
    kAppendData = 0x4,
    kExecute = 0x20,
    kDeleteChild = 0x40,
    kReadAttributes = 0x80,
    kWriteAttributes = 0x100,
    kReadAcl = 0x20000,
    kWriteAcl = 0x40000,
    kSynchronize = 0x100000,
    kAllRights = 0x1f07ff,
  };
  Type type = Type::allow;
  u32 flags = 0;
  u32 rights = 0;
  std::string who;  // an id, or one of the three below
  bool operator==(const AclEntry&) const = default;
  static auto fields(auto& self) { return field_list(self.type, self.flags, self.rights, self.who); }
};
inline constexpr std::string_view kAclOwner = "OWNER@", kAclGroup = "GROUP@", kAclEveryone = "EVERYONE@";

using AclEntries = std::vector<AclEntry>;
inline constexpr std::size_t kAclEntriesMost = 4096;  // Linux sends no more than 64 KiB

using detail::PosixLists;
AclEntries acl_of(const PosixLists& lists, bool of_directory);

// What a list is for.
struct AclPlace {
  bool is_directory = false;
  u32 owner = 0;  // of the file
};
// Errors: unsupported (POSIX cannot say it), not_found (an unknown user or group)
Result<PosixLists> posix_lists_of(const AclEntries& entries, const AclPlace& place);

// Errors: bad_xdr, file_too_big (more than kAclEntriesMost)
std::expected<AclEntries, Status> read_acl(XdrReader& in);

}  // namespace claudefs::access::nfs::v4
