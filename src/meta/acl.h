// POSIX access control lists, in the form of Linux's extended attributes system.posix_acl_*: u32 version 2,
// then entries of (u16 tag, u16 permissions, u32 id), all little-endian, ordered by tag and id. The rules are
// those of POSIX 1003.1e draft 17 as Linux applies them.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr std::string_view kAccessAcl = "system.posix_acl_access";
inline constexpr std::string_view kDefaultAcl = "system.posix_acl_default";
inline constexpr std::string_view kCapability = "security.capability";
inline bool is_acl_name(std::string_view name) { return name == kAccessAcl || name == kDefaultAcl; }

class Acl {
 public:
  // Tags, in the order in which a list has them.
  static constexpr u16 kOwner = 0x01, kUser = 0x02, kOwnerGroup = 0x04, kGroup = 0x08, kMask = 0x10,
                       kOther = 0x20;
  static constexpr u32 kNoId = UINT32_MAX;  // of entries that are not named
  struct Entry {
    u16 tag = 0;
    u16 permissions = 0;
    u32 id = kNoId;
    bool operator==(const Entry&) const = default;
  };

  // Errors: invalid_argument, unsupported (another version). An empty list is a list with no entries.
  static Result<Acl> parse(std::string_view attribute);
  static Result<Acl> of(std::vector<Entry> entries);
  std::string format() const;
  const std::vector<Entry>& entries() const { return entries_; }

  bool empty() const { return entries_.empty(); }
  // True if the list says no more than nine mode bits can.
  bool is_minimal() const { return entries_.size() == 3; }
  // `mode` with the nine bits that correspond to the list.
  u16 apply_to(u16 mode) const;
  // Changes the list as a chmod to `mode` does.
  void follow(u16 mode);
  // Makes a default list the list of an inode that is created with `mode`: both keep only the rights that the
  // other allows too. Returns the mode.
  u16 narrow(u16 mode);
  bool allows(const Inode& inode, const Caller& caller, Access want) const;

 private:
  Result<void> check() const;
  Entry* find(u16 tag);
  const Entry* find(u16 tag) const;
  std::vector<Entry> entries_;
};

// What a caller may do with an inode, by its mode or, if it has one, by its access control list. uid 0 may do
// everything.
bool allows(const Inode& inode, const std::optional<std::string>& access_acl, const Caller& caller,
            Access want);

}  // namespace claudefs::meta
