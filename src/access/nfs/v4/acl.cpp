#include "access/nfs/v4/acl.h"

#include <algorithm>
#include <map>

#include <fmt/format.h>

#include "access/nfs/v4/attributes.h"
#include "base/mutant.h"

namespace claudefs::access::nfs::v4 {
namespace {

using meta::Acl;

constexpr u32 kHandedOn = AclEntry::kForFiles | AclEntry::kForDirectories;
// With POSIX everybody may always do the first, and the owner the second.
constexpr u32 kOfAll = AclEntry::kReadAttributes | AclEntry::kReadAcl;
constexpr u32 kOfOwner = AclEntry::kWriteAttributes | AclEntry::kWriteAcl;

// Why a list is refused, and what helps.
constexpr std::string_view kUnknownEntry = "entries may only allow or deny, and only known rights";
constexpr std::string_view kWrongFlags =
    "only directories hand entries on, and only with both flags, f and d";
constexpr std::string_view kHalfWrite = "w and a, and D of a directory, are one right: name all or none";
constexpr std::string_view kAlwaysAllowed = "nobody can be denied t and c, nor the owner T and C";
constexpr std::string_view kDeniedFirst = "entries that deny belong right before the one of EVERYONE@";

constexpr u32 writing(bool directory) {
  return AclEntry::kWriteData | AclEntry::kAppendData | (directory ? u32{AclEntry::kDeleteChild} : 0);
}
u32 rights_of(u16 permissions, bool directory) {
  u32 out = 0;
  if ((permissions & meta::kMayRead) != 0) out |= AclEntry::kReadData;
  if ((permissions & meta::kMayWrite) != 0) out |= writing(directory);
  if ((permissions & meta::kMayExecute) != 0) out |= AclEntry::kExecute;
  return out;
}

// Writes one POSIX list.
class Writer {
 public:
  Writer(const Acl& list, u32 flags, bool directory, AclEntries& out)
      : list_(list), flags_(flags), directory_(directory), out_(out) {
    for (const Acl::Entry& entry : list.entries())
      if (entry.tag == Acl::kMask) mask_ = entry.permissions;
  }
  void write() {
    const u16 other = granted(Acl::kOther);
    const auto groups = static_cast<u16>(granted(Acl::kOwnerGroup) | granted(Acl::kGroup));
    const auto users = granted(Acl::kUser);
    for (const u16 tag : {Acl::kOwner, Acl::kUser}) {
      const auto later = static_cast<u16>(other | groups | (tag == Acl::kOwner ? users : 0));
      for (const Acl::Entry& entry : list_.entries()) {
        if (entry.tag != tag) continue;
        allow(entry);
        deny(entry, later);
      }
    }
    // Who is in several groups gets what one of them gets. So nothing is denied before all have allowed
    // theirs.
    for (const Acl::Entry& entry : list_.entries())
      if (is_group(entry)) allow(entry);
    for (const Acl::Entry& entry : list_.entries())
      if (is_group(entry)) deny(entry, other);
    for (const Acl::Entry& entry : list_.entries())
      if (entry.tag == Acl::kOther) allow(entry);
  }

 private:
  static bool is_group(const Acl::Entry& entry) {
    return entry.tag == Acl::kOwnerGroup || entry.tag == Acl::kGroup;
  }
  u16 effective(const Acl::Entry& entry) const {
    const bool masked = entry.tag != Acl::kOwner && entry.tag != Acl::kOther;
    return masked ? entry.permissions & mask_ : entry.permissions;
  }
  u16 granted(u16 tag) const {
    u16 out = 0;
    for (const Acl::Entry& entry : list_.entries())
      if (entry.tag == tag) out |= effective(entry);
    return out;
  }
  void put(AclEntry::Type type, const Acl::Entry& entry, u32 rights) {
    AclEntry out{type, flags_, rights, {}};
    if (entry.tag == Acl::kOwner) out.who = kAclOwner;
    if (entry.tag == Acl::kOwnerGroup) out.who = kAclGroup;
    if (entry.tag == Acl::kOther) out.who = kAclEveryone;
    if (out.who.empty()) out.who = name_of(entry.id);
    if (entry.tag == Acl::kGroup) out.flags |= AclEntry::kNamesGroup;
    out_.push_back(std::move(out));
  }
  void allow(const Acl::Entry& entry) {
    const u32 always = kOfAll | AclEntry::kSynchronize | (entry.tag == Acl::kOwner ? kOfOwner : 0);
    put(AclEntry::Type::allow, entry, rights_of(effective(entry), directory_) | always);
  }
  void deny(const Acl::Entry& entry, u16 later) {
    const auto rest = static_cast<u16>(later & ~effective(entry));
    if (rest != 0 && !CFS_MUTANT(nfs_acl_denies_nothing))
      put(AclEntry::Type::deny, entry, rights_of(rest, directory_));
  }

  const Acl& list_;
  const u32 flags_;
  const bool directory_;
  AclEntries& out_;
  u16 mask_ = 7;
};

// What a list says for one kind of caller: the owner, a user, a group, or all others.
struct Decided {
  u32 allowed = 0, denied = 0;
  // Returns what was still open.
  u32 decide(AclEntry::Type type, u32 rights) {
    const u32 open = rights & ~(allowed | denied);
    (type == AclEntry::Type::allow ? allowed : denied) |= open;
    return open;
  }
};

// Reads the entries that make one POSIX list. Callers may be in any groups. So what a group is denied nobody
// else may be allowed by a later entry: POSIX would not look at the group.
class Reader {
 public:
  // Without an owner it can be any user.
  Reader(bool directory, std::optional<u32> owner) : directory_(directory), owner_id_(owner) {}

  void expect(u32 id, bool group) { (group ? groups_ : users_).try_emplace(id); }
  void take_owner(AclEntry::Type type, u32 rights) {
    const u32 denied = (denied_to_groups_ | denied_to_users_) & (rights_of(7, directory_) | kOfOwner);
    decide(owner_, type, rights, denied);
  }
  void take_group(AclEntry::Type type, u32 rights) { decide_group(group_, type, rights); }
  void take_named(AclEntry::Type type, u32 rights, u32 id, bool group) {
    if (group) return decide_group(groups_.at(id), type, rights);
    const u32 denied = decide(users_.at(id), type, rights, denied_to_groups());
    if (owner_id_ == id) take_owner(type, rights);
    if (!owner_id_) denied_to_users_ |= denied;
  }
  void take_all(AclEntry::Type type, u32 rights) {
    if (other_.decide(type, rights) == 0) return;  // an earlier one has decided for all
    take_owner(type, rights);
    for (auto& [id, user] : users_) decide(user, type, rights, denied_to_groups());
    decide(group_, type, rights, denied_to_groups());
    for (auto& [id, group] : groups_) decide(group, type, rights, denied_to_groups());
  }

  Result<Acl> finish() {
    std::vector<Acl::Entry> out;
    u16 mask = 0;
    const auto add = [&](u16 tag, const Decided& decided, u32 id = Acl::kNoId) {
      const u16 permissions = permissions_of(decided);
      if (tag != Acl::kOwner && tag != Acl::kOther) mask |= permissions;
      if ((decided.denied & (tag == Acl::kOwner ? kOfAll | kOfOwner : kOfAll)) != 0) refuse(kAlwaysAllowed);
      out.push_back({tag, permissions, id});
    };
    if (((denied_to_groups_ | denied_to_users_) & ~owner_.allowed & kOfOwner) != 0) refuse(kAlwaysAllowed);
    add(Acl::kOwner, owner_);
    for (const auto& [id, user] : users_) add(Acl::kUser, user, id);
    add(Acl::kOwnerGroup, group_);
    for (const auto& [id, group] : groups_) add(Acl::kGroup, group, id);
    if (!users_.empty() || !groups_.empty()) out.push_back({Acl::kMask, mask});
    add(Acl::kOther, other_);
    if (!refused_.empty()) return fail(Errc::unsupported, std::string(refused_));
    return Acl::of(std::move(out));
  }

 private:
  void refuse(std::string_view why) { refused_ = why; }
  u32 denied_to_groups() const { return denied_to_groups_ & rights_of(7, directory_); }
  // Returns what is denied now. What others are denied must not be allowed any more.
  u32 decide(Decided& one, AclEntry::Type type, u32 rights, u32 denied_before) {
    const u32 open = one.decide(type, rights);
    if (type == AclEntry::Type::deny) return open;
    if ((open & denied_before) != 0 && !CFS_MUTANT(nfs_acl_forgets_groups)) refuse(kDeniedFirst);
    return 0;
  }
  void decide_group(Decided& one, AclEntry::Type type, u32 rights) {
    denied_to_groups_ |= decide(one, type, rights, denied_to_groups());
  }
  // POSIX has one right for all ways to write.
  u16 permissions_of(const Decided& decided) {
    u16 out = 0;
    if ((decided.allowed & AclEntry::kReadData) != 0) out |= meta::kMayRead;
    if ((decided.allowed & AclEntry::kExecute) != 0) out |= meta::kMayExecute;
    const u32 writes = decided.allowed & writing(directory_);
    if (writes == writing(directory_))
      out |= meta::kMayWrite;
    else if (writes != 0)
      refuse(kHalfWrite);
    return out;
  }

  const bool directory_;
  const std::optional<u32> owner_id_;
  Decided owner_, group_, other_;
  std::map<u32, Decided> users_, groups_;
  u32 denied_to_groups_ = 0, denied_to_users_ = 0;
  std::string_view refused_;  // why
};

Result<void> check_entry(const AclEntry& entry, bool directory) {
  if (entry.type > AclEntry::Type::deny || (entry.rights & ~u32{AclEntry::kAllRights}) != 0)
    return fail(Errc::unsupported, std::string(kUnknownEntry));
  const u32 flags = entry.flags & ~u32{AclEntry::kNamesGroup};
  const bool inherited = flags == kHandedOn || flags == (kHandedOn | AclEntry::kNotItself);
  if (flags != 0 && !(directory && inherited)) return fail(Errc::unsupported, std::string(kWrongFlags));
  return {};
}

// Who an entry is for, if it names one.
struct Named {
  u32 id;
  bool is_group;
};
Result<std::optional<Named>> named_by(const AclEntry& entry) {
  if (entry.who == kAclOwner || entry.who == kAclGroup || entry.who == kAclEveryone) return std::nullopt;
  const std::optional<u32> id = id_of(entry.who);
  if (!id || *id == Acl::kNoId)
    return fail(Errc::not_found,
                fmt::format("no user or group is called '{}': use its number", entry.who.substr(0, 64)));
  return Named{*id, (entry.flags & AclEntry::kNamesGroup) != 0};
}

// The entries of `all` that `wanted` picks, as a list.
Result<Acl> posix_list_of(const AclEntries& all, auto wanted, bool directory, std::optional<u32> owner) {
  Reader reader(directory, owner);
  for (const AclEntry& entry : all) {
    if (!wanted(entry)) continue;
    TRY_ASSIGN(const std::optional<Named> named, named_by(entry));
    if (named) reader.expect(named->id, named->is_group);
  }
  for (const AclEntry& entry : all) {
    if (!wanted(entry)) continue;
    u32 rights = entry.rights;
    // Who may not overwrite may not append either: less than the client asks for, and never more.
    if (entry.type == AclEntry::Type::deny && (rights & writing(false)) != 0) rights |= writing(directory);
    if (const std::optional<Named> named = named_by(entry).value())
      reader.take_named(entry.type, rights, named->id, named->is_group);
    else if (entry.who == kAclOwner)
      reader.take_owner(entry.type, rights);
    else if (entry.who == kAclGroup)
      reader.take_group(entry.type, rights);
    else
      reader.take_all(entry.type, rights);
  }
  return reader.finish();
}

}  // namespace

AclEntries acl_of(const PosixLists& lists, bool of_directory) {
  AclEntries out;
  Writer(lists.access, 0, of_directory, out).write();
  if (!lists.handed_on.empty()) Writer(lists.handed_on, kHandedOn | AclEntry::kNotItself, true, out).write();
  return out;
}

Result<PosixLists> posix_lists_of(const AclEntries& entries, const AclPlace& place) {
  for (const AclEntry& entry : entries) TRY(check_entry(entry, place.is_directory));
  const auto is_own = [](const AclEntry& entry) { return (entry.flags & AclEntry::kNotItself) == 0; };
  const auto is_handed_on = [](const AclEntry& entry) { return (entry.flags & kHandedOn) != 0; };
  PosixLists out;
  TRY_ASSIGN(out.access, posix_list_of(entries, is_own, place.is_directory, place.owner));
  if (std::ranges::none_of(entries, is_handed_on)) return out;
  TRY_ASSIGN(out.handed_on, posix_list_of(entries, is_handed_on, true, std::nullopt));
  return out;
}

std::expected<AclEntries, Status> read_acl(XdrReader& in) {
  constexpr std::size_t kLeastBytes = 16;
  const u32 count = in.number();
  if (!in.ok() || count > in.left() / kLeastBytes) return std::unexpected(Status::bad_xdr);
  if (count > kAclEntriesMost) return std::unexpected(Status::file_too_big);
  AclEntries out(count);
  for (AclEntry& entry : out) {
    in.get(entry);
    // The flag says nothing where the name does.
    if (entry.who == kAclGroup) entry.flags &= ~u32{AclEntry::kNamesGroup};
  }
  if (!in.ok()) return std::unexpected(Status::bad_xdr);
  return out;
}

}  // namespace claudefs::access::nfs::v4
