#include "access/nfs/v4/acl.h"

#include <algorithm>

#include "access/nfs/tests/nfs4_client.h"
#include "access/nfs/v3/acl_program.h"
#include "access/nfs/v3/types.h"

namespace claudefs::access::nfs {
namespace acl_test {

using meta::Acl;
using testing::Operations;
using v4::AclEntries;
using v4::AclEntry;
using v4::Op;
using v4::PosixLists;
using v4::Status;

constexpr u32 kIds = 4;  // few, so that callers meet their entries
constexpr u32 kInherited = AclEntry::kForFiles | AclEntry::kForDirectories;

int rounds() {
  const char* many = std::getenv("CFS_ACLS");
  return many == nullptr ? 20'000 : std::atoi(many);
}

// What the RFC says about a right: the first entry that names the caller decides.
enum class Says : u8 { nothing, allowed, denied };
bool is_member(const client::Caller& caller, u32 group) {
  return caller.gid == group || std::ranges::count(caller.groups, group) != 0;
}
bool names(const AclEntry& entry, const meta::Inode& inode, const client::Caller& caller) {
  if (entry.who == "EVERYONE@") return true;
  if (entry.who == "OWNER@") return caller.uid == inode.uid;
  if (entry.who == "GROUP@") return is_member(caller, inode.gid);
  const u32 id = static_cast<u32>(std::stoul(entry.who));
  return (entry.flags & AclEntry::kNamesGroup) != 0 ? is_member(caller, id) : caller.uid == id;
}
Says ask(const AclEntries& list, const meta::Inode& inode, const client::Caller& caller, u32 right) {
  for (const AclEntry& entry : list)
    if ((entry.rights & right) != 0 && names(entry, inode, caller))
      return entry.type == AclEntry::Type::allow ? Says::allowed : Says::denied;
  return Says::nothing;
}
bool allows(const AclEntries& list, const meta::Inode& inode, const client::Caller& caller,
            meta::Access want) {
  std::vector<u32> rights;
  if ((want & meta::kMayRead) != 0) rights.push_back(AclEntry::kReadData);
  if ((want & meta::kMayExecute) != 0) rights.push_back(AclEntry::kExecute);
  if ((want & meta::kMayWrite) != 0) {
    rights.insert(rights.end(), {AclEntry::kWriteData, AclEntry::kAppendData});
    if (inode.type == meta::FileType::directory) rights.push_back(AclEntry::kDeleteChild);
  }
  return std::ranges::all_of(rights,
                             [&](u32 right) { return ask(list, inode, caller, right) == Says::allowed; });
}
AclEntries picked(const AclEntries& all, bool inherited) {
  AclEntries out;
  for (const AclEntry& entry : all)
    if (inherited ? (entry.flags & kInherited) != 0 : (entry.flags & AclEntry::kNotItself) == 0)
      out.push_back(entry);
  return out;
}

class AclTest : public ::testing::Test {
 protected:
  u32 pick(u32 most) { return static_cast<u32>(random.between(0, most)); }
  u16 permissions() { return static_cast<u16>(pick(7)); }
  Acl posix_list() {
    std::vector<Acl::Entry> out{{Acl::kOwner, permissions()}};
    const auto add_named = [&](u16 tag) {
      for (u32 id = 1; id <= kIds; ++id)
        if (pick(2) == 0) out.push_back({tag, permissions(), id});
    };
    add_named(Acl::kUser);
    out.push_back({Acl::kOwnerGroup, permissions()});
    add_named(Acl::kGroup);
    if (out.size() > 2 || pick(3) == 0) out.push_back({Acl::kMask, permissions()});
    out.push_back({Acl::kOther, permissions()});
    return Acl::of(std::move(out)).value();
  }
  meta::Inode inode() {
    meta::Inode out;
    out.type = pick(1) == 0 ? meta::FileType::directory : meta::FileType::regular;
    out.uid = 1 + pick(kIds);
    out.gid = 1 + pick(kIds);
    return out;
  }
  client::Caller caller() {
    client::Caller out{1 + pick(kIds), 1 + pick(kIds + 1), {}};
    while (pick(2) != 0) out.groups.push_back(1 + pick(kIds));
    return out;
  }
  AclEntry entry(bool directory) {
    constexpr std::array kRights = {AclEntry::kReadData,       AclEntry::kExecute,  AclEntry::kWriteData,
                                    AclEntry::kDeleteChild,    AclEntry::kWriteAcl, AclEntry::kReadAcl,
                                    AclEntry::kWriteAttributes};
    AclEntry out;
    out.type = AclEntry::Type(pick(1));
    // Most have what belongs together, or few lists could be taken.
    if (pick(1) == 0) out.rights |= AclEntry::kReadData;
    if (pick(1) == 0) out.rights |= AclEntry::kExecute;
    if (pick(1) == 0) out.rights |= AclEntry::kWriteData | AclEntry::kAppendData | AclEntry::kDeleteChild;
    if (pick(9) == 0) out.rights ^= kRights[pick(kRights.size() - 1)];
    if (directory && pick(2) == 0) out.flags = kInherited | (pick(1) == 0 ? u32{AclEntry::kNotItself} : 0);
    constexpr std::array kNames = {"OWNER@", "GROUP@", "EVERYONE@"};
    const u32 who = pick(4);
    out.who = who < kNames.size() ? kNames[who] : std::to_string(1 + pick(kIds));
    if (who == 4) out.flags |= AclEntry::kNamesGroup;
    return out;
  }

  sim::World world{1};
  decltype(world.stream("")) random = world.stream("lists");
};

TEST_F(AclTest, a_posix_list_and_what_nfs_shows_give_everybody_the_same_rights) {
  for (int i = 0; i < rounds(); ++i) {
    const meta::Inode file = inode();
    const bool directory = file.type == meta::FileType::directory;
    const PosixLists lists{posix_list(), directory ? posix_list() : Acl()};
    const AclEntries shown = v4::acl_of(lists, directory);
    const client::Caller who = caller();
    for (const bool inherited : {false, true}) {
      const Acl& list = inherited ? lists.handed_on : lists.access;
      if (list.empty()) continue;
      for (const meta::Access one : {meta::kMayRead, meta::kMayWrite, meta::kMayExecute})
        ASSERT_EQ(allows(picked(shown, inherited), file, who, one), list.allows(file, who, one)) << i;
      // Who has rights by several groups has them together with NFS only.
      for (meta::Access want = 0; want < 8; ++want)
        if (list.allows(file, who, want)) ASSERT_TRUE(allows(picked(shown, inherited), file, who, want)) << i;
    }
  }
}

TEST_F(AclTest, a_list_that_is_read_and_written_back_is_the_same) {
  for (int i = 0; i < rounds(); ++i) {
    const meta::Inode file = inode();
    const bool directory = file.type == meta::FileType::directory;
    const PosixLists before{posix_list(), directory && pick(1) == 0 ? posix_list() : Acl()};
    const AclEntries shown = v4::acl_of(before, directory);
    const auto after = v4::posix_lists_of(shown, {directory, file.uid});
    ASSERT_TRUE(after) << i;
    ASSERT_EQ(v4::acl_of(*after, directory), shown) << i;
    // Once nothing is hidden by a mask, not a bit changes.
    const auto again = v4::posix_lists_of(v4::acl_of(*after, directory), {directory, file.uid});
    ASSERT_EQ(again->access.entries(), after->access.entries()) << i;
    ASSERT_EQ(again->handed_on.entries(), after->handed_on.entries()) << i;
    const client::Caller who = caller();
    for (meta::Access want = 0; want < 8; ++want)
      ASSERT_EQ(after->access.allows(file, who, want), before.access.allows(file, who, want)) << i;
  }
}

TEST_F(AclTest, no_list_of_a_client_gives_more_than_it_says) {
  int taken = 0;
  for (int i = 0; i < rounds(); ++i) {
    const meta::Inode file = inode();
    const bool directory = file.type == meta::FileType::directory;
    AclEntries asked(pick(6));
    for (AclEntry& one : asked) one = entry(directory);
    const auto lists = v4::posix_lists_of(asked, {directory, file.uid});
    if (!lists) {
      ASSERT_EQ(lists.error().code, Errc::unsupported);
      continue;
    }
    ++taken;
    for (int n = 0; n < 10; ++n) {
      const client::Caller who = caller();
      for (const bool inherited : {false, true}) {
        const Acl& list = inherited ? lists->handed_on : lists->access;
        if (list.empty()) continue;
        meta::Inode of = file;
        if (inherited) of.uid = who.uid % 2 == 0 ? who.uid : 1 + pick(kIds);  // whoever makes something there
        const AclEntries said = picked(asked, inherited);
        for (meta::Access want = 0; want < 8; ++want)
          if (list.allows(of, who, want)) ASSERT_TRUE(allows(said, of, who, want)) << i << " " << inherited;
        for (const u32 always : {AclEntry::kReadAttributes, AclEntry::kReadAcl})
          ASSERT_NE(ask(said, of, who, always), Says::denied) << i;
        if (who.uid != of.uid) continue;
        for (const u32 always : {AclEntry::kWriteAttributes, AclEntry::kWriteAcl})
          ASSERT_NE(ask(said, of, who, always), Says::denied) << i;
      }
    }
  }
  EXPECT_GT(taken, rounds() / 10) << "nearly all were refused, so this has shown nothing";
}

// "A:g:5:rx", as nfs4_setfacl takes it.
AclEntry entry_of(const std::string& text) {
  static const std::string letters = "rwanNxDtT";
  AclEntry out;
  out.type = text[0] == 'A' ? AclEntry::Type::allow : AclEntry::Type::deny;
  const std::size_t who = text.find(':', 2), rights = text.rfind(':');
  for (const char flag : text.substr(2, who - 2))
    out.flags |= flag == 'g' ? 0x40u : flag == 'f' ? 1u : flag == 'd' ? 2u : flag == 'n' ? 4u : 8u;
  out.who = text.substr(who + 1, rights - who - 1);
  for (const char right : text.substr(rights + 1))
    out.rights |= right == 'c'   ? u32{AclEntry::kReadAcl}
                  : right == 'C' ? u32{AclEntry::kWriteAcl}
                  : right == 'y' ? u32{AclEntry::kSynchronize}
                                 : u32{1} << letters.find(right);
  return out;
}
AclEntries list_of(const std::vector<std::string>& all) {
  AclEntries out;
  for (const std::string& one : all) out.push_back(entry_of(one));
  return out;
}

// As getfacl shows it.
std::string text_of(const Acl& list) {
  std::string out;
  for (const Acl::Entry& entry : list.entries()) {
    const bool group = entry.tag == Acl::kOwnerGroup || entry.tag == Acl::kGroup;
    out += out.empty() ? "" : ",";
    out += entry.tag == Acl::kMask ? "m" : entry.tag == Acl::kOther ? "o" : group ? "g" : "u";
    out += entry.id == Acl::kNoId ? ":" : fmt::format("{}:", entry.id);
    for (int bit = 2; bit >= 0; --bit) out += (entry.permissions >> bit & 1) != 0 ? "xwr"[bit] : '-';
  }
  return out;
}

TEST_F(AclTest, takes_what_posix_can_say) {
  const std::vector<std::string> plain{"A::OWNER@:rwatTcC", "A::GROUP@:rtc", "A::EVERYONE@:rtc"};
  const auto with = [&](const std::vector<std::string>& first) {
    std::vector<std::string> all = first;
    all.insert(all.end(), plain.begin(), plain.end());
    const auto lists = v4::posix_lists_of(list_of(all), {false, 1});
    return lists ? text_of(lists->access) : lists.error().text.substr(0, 12);
  };
  EXPECT_EQ(with({}), "u:rw-,g:r--,o:r--");
  EXPECT_EQ(with({"A::5:rwa"}), "u:rw-,u5:rw-,g:r--,m:rw-,o:r--");
  EXPECT_EQ(with({"D::5:r"}), "u:rw-,u5:---,g:r--,m:r--,o:r--");
  EXPECT_EQ(with({"A:g:5:x"}), "u:rw-,g:r--,g5:r-x,m:r-x,o:r--");
  EXPECT_EQ(with({"D::1:w"}), "u:r--,u1:r--,g:r--,m:r--,o:r--") << "the owner is named, too";
  EXPECT_EQ(with({"D:g:5:r"}), "entries that")
      << "the owner may be in the group, and POSIX would let him read";
  EXPECT_EQ(with({"A::5:w"}), "w and a, and") << "POSIX cannot keep who writes from appending";
  EXPECT_EQ(with({"D::5:t"}), "nobody can b");
  EXPECT_EQ(with({"D::EVERYONE@:C"}), "nobody can b") << "the owner may always change the list";
  EXPECT_EQ(with({"A:fd:5:r"}), "only directo") << "a file hands nothing on";
  EXPECT_EQ(with({"A::ann:r"}), "no user or g");
  EXPECT_EQ(with({"A::4294967295:r"}), "no user or g");
}

TEST_F(AclTest, refuses_kinds_and_flags_that_are_not_there) {
  const AclEntry good = entry_of("A:fdi:5:r");
  EXPECT_TRUE(v4::posix_lists_of({good}, {true, 1}));
  std::vector<AclEntry> bad;
  for (const u32 type : {2u, 3u, ~0u}) bad.push_back({AclEntry::Type(type), 0, 1, "5"});
  for (const u32 flags : {0x1u, 0x2u, 0x4u, 0x7u, 0x8u, 0x9u, 0x10u, 0x20u, 0x80u, 0x80000000u})
    bad.push_back({AclEntry::Type::allow, flags, 1, "5"});
  bad.push_back({AclEntry::Type::allow, 0, 0x80000000u, "5"});
  for (const AclEntry& one : bad) {
    const auto lists = v4::posix_lists_of({good, one}, {true, 1});
    ASSERT_FALSE(lists) << one.flags;
    EXPECT_EQ(lists.error().code, Errc::unsupported);
  }
}

class AclOverNfsTest : public testing::Nfs4Client {
 protected:
  static constexpr u32 kAclBit = 1u << v4::kAcl;
  static Buffer bytes_of(const auto&... fields) {
    XdrWriter out;
    (out.put(fields), ...);
    return Buffer::join(std::move(out).finish());
  }
  Status set_acl(const AclEntries& list) { return set(bytes_of(list)); }
  Status set(const Buffer& value) {
    Operations all = with_session();
    all.then(Op::put_handle, file).then(Op::set_attributes, Stateid(), v4::Bitmap{kAclBit}, value);
    ask(std::move(all));
    return status;
  }
  AclEntries acl() {
    Operations all = with_session();
    all.then(Op::put_handle, file).then(Op::get_attributes, v4::Bitmap{kAclBit});
    XdrReader in = ask(std::move(all));
    EXPECT_EQ(status, Status::ok);
    skip_sequence(in);
    skip(in, Op::put_handle);
    skip(in, Op::get_attributes);
    const v4::Values values = read_xdr<v4::Values>(in).value_or(v4::Values());
    EXPECT_EQ(values.which, v4::Bitmap{kAclBit});
    XdrReader value(values.bytes);
    return v4::read_acl(value).value_or(AclEntries());
  }
  client::Inode inode(const std::string& name) {
    return sim::run(world, node, fs->resolve(name)).value().value();
  }
  std::string posix(const std::string& name, std::string_view which = meta::kAccessAcl) {
    const Result<Buffer> value =
        sim::run(world, node, fs->get_xattr(inode(name).id, std::string(which))).value();
    return value ? text_of(Acl::parse(value->text()).value()) : std::string("none");
  }
  using Stateid = v4::Stateid;
};

TEST_F(AclOverNfsTest, shows_and_sets_the_list_that_mounts_have) {
  open_file("a");
  const Result<void> set = sim::run(world, node,
                                    fs->set_xattr(inode("a").id, std::string(meta::kAccessAcl),
                                                  Buffer::adopt(Acl::of({{Acl::kOwner, 6},
                                                                         {Acl::kUser, 7, 5},
                                                                         {Acl::kOwnerGroup, 4},
                                                                         {Acl::kMask, 5},
                                                                         {Acl::kOther, 0}})
                                                                    ->format()),
                                                  meta::XattrMode::set, {}))
                               .value();
  ASSERT_TRUE(set);
  const AclEntries shown = acl();
  EXPECT_EQ(shown, list_of({"A::OWNER@:rwatTcCy", "D::OWNER@:x", "A::5:rxtcy", "A::GROUP@:rtcy",
                            "A::EVERYONE@:tcy"}));
  EXPECT_EQ(set_acl(shown), Status::ok);
  EXPECT_EQ(posix("a"), "u:rw-,u5:rwx,g:r--,m:r-x,o:---") << "writing it back changed it";
  EXPECT_EQ(set_acl(list_of({"A::OWNER@:rwa", "A:g:7:rwa", "A::EVERYONE@:r"})), Status::ok);
  EXPECT_EQ(posix("a"), "u:rw-,g:r--,g7:rw-,m:rw-,o:r--");
  EXPECT_EQ(inode("a").mode & 0777, 0664);
  EXPECT_EQ(set_acl(list_of({"A::OWNER@:rwa"})), Status::ok);
  EXPECT_EQ(posix("a"), "none") << "the mode says it all";
  EXPECT_EQ(inode("a").mode & 0777, 0600);
}

TEST_F(AclOverNfsTest, only_the_owner_sets_one) {
  open_file("a");
  who = {true, 1000, 1000, {}};
  EXPECT_EQ(set_acl(acl()), Status::not_owner);
  EXPECT_EQ(set_acl(list_of({"A::1000:rwa"})), Status::not_owner);
  EXPECT_EQ(inode("a").mode & 077, 0) << "it was changed all the same";
}

TEST_F(AclOverNfsTest, files_are_made_with_a_list) {
  const AclEntries list = list_of({"A::OWNER@:rwaxD", "A::5:rx", "A:fdi:OWNER@:rwaD", "A:fdi:6:r"});
  Operations all = with_session();
  all.then(Op::put_handle, root());
  all.then(Op::create, u32{2}, std::string("dir"), v4::Bitmap{kAclBit}, bytes_of(list)).then(Op::get_handle);
  const v4::Bitmap both{kAclBit, 1u << (v4::kMode - 32)};
  const AclEntries of_file = list_of({"A::OWNER@:rwa", "A:g:7:r"});
  all.then(Op::open, u32{0}, u32{3}, u32{0}, u64{0}, std::string("program"), u32{1}, u32{0}, both,
           bytes_of(of_file, u32{0777}), u32{0}, std::string("inner"));
  ask(std::move(all));
  ASSERT_EQ(status, Status::ok);
  EXPECT_EQ(posix("dir"), "u:rwx,u5:r-x,g:---,m:r-x,o:---");
  EXPECT_EQ(posix("dir", meta::kDefaultAcl), "u:rw-,u6:r--,g:---,m:r--,o:---");
  EXPECT_EQ(posix("dir/inner"), "u:rw-,g:---,g7:r--,m:r--,o:---");
  Operations bad = with_session();
  bad.then(Op::put_handle, root());
  bad.then(Op::create, u32{2}, std::string("none"), v4::Bitmap{kAclBit}, bytes_of(list_of({"A::ann:r"})));
  ask(std::move(bad));
  EXPECT_EQ(status, Status::bad_owner);
  EXPECT_FALSE(sim::run(world, node, fs->resolve("none")).value()) << "a refused list leaves a directory";
}

TEST_F(AclOverNfsTest, users_and_groups_may_have_names) {
  const auto make = [this](const std::string& name, const std::string& owner, const std::string& entry) {
    XdrWriter values;
    values.put(list_of({entry}));
    values.put(owner);
    values.put(std::string("staff@example.com"));
    v4::Bitmap which{kAclBit};
    v4::add(which, v4::kOwner);
    v4::add(which, v4::kGroup);
    Operations all = with_session();
    all.then(Op::put_handle, root());
    all.then(Op::create, u32{2}, name, which, Buffer::join(std::move(values).finish()));
    ask(std::move(all));
    return status;
  };
  system_users.answers = false;
  EXPECT_EQ(make("dir", "bob@example.com", "A::7:r"), Status::delay);
  system_users.answers = true;
  EXPECT_EQ(make("dir", "staff@example.com", "A::7:r"), Status::bad_owner);
  EXPECT_EQ(make("dir", std::string("bob\0x", 5), "A::7:r"), Status::bad_owner);
  EXPECT_EQ(make("dir", "7", "A:g:bob@example.com:r"), Status::bad_owner);
  ASSERT_EQ(make("dir", "bob@example.com", "A:g:staff:r"), Status::ok);
  const client::Inode made = *sim::run(world, node, fs->resolve("dir")).value();
  EXPECT_EQ(std::pair(made.uid, made.gid), std::pair(1001u, 50u));
  EXPECT_TRUE(posix("dir").contains("g50:r--")) << posix("dir");
}

TEST_F(AclOverNfsTest, a_directory_loses_what_it_hands_on) {
  Operations all = with_session();
  all.then(Op::put_handle, root());
  all.then(Op::create, u32{2}, std::string("dir"), v4::Bitmap{kAclBit}, bytes_of(list_of({"A:fd:5:rx"})));
  ask(std::move(all));
  ASSERT_EQ(status, Status::ok);
  file = context.handle_of(*context.exports.all().at(0), inode("dir"));
  EXPECT_EQ(posix("dir", meta::kDefaultAcl), "u:---,u5:r-x,g:---,m:r-x,o:---");
  EXPECT_EQ(set_acl(list_of({"A::OWNER@:rx"})), Status::ok);
  EXPECT_EQ(posix("dir", meta::kDefaultAcl), "none");
}

TEST_F(AclOverNfsTest, a_list_that_is_handed_on_takes_the_place_of_the_umask) {
  const v4::Bitmap which{0, 0, 1u << (v4::kModeAndUmask - 64)};
  const Buffer value = bytes_of(u32{0777}, u32{027});
  const auto make = [&](const Buffer& where, const std::string& name) {
    Operations all = with_session();
    all.then(Op::put_handle, where).then(Op::create, u32{2}, name, which, value);
    ask(std::move(all));
    EXPECT_EQ(status, Status::ok);
    file = context.handle_of(*context.exports.all().at(0), inode(name));
  };
  make(root(), "plain");
  EXPECT_EQ(inode("plain").mode & 0777, 0750);
  EXPECT_EQ(set_acl(list_of({"A:fd:OWNER@:rwaDx", "A:fd:EVERYONE@:rx"})), Status::ok);
  Operations open = with_session();
  open.then(Op::put_handle, file);
  open.then(Op::open, u32{0}, u32{3}, u32{0}, u64{0}, std::string("program"), u32{1}, u32{0}, which, value,
            u32{0}, std::string("inner"));
  ask(std::move(open));
  EXPECT_EQ(status, Status::ok);
  EXPECT_EQ(inode("plain/inner").mode & 0777, 0755);
  Operations change = with_session();
  change.then(Op::put_handle, file).then(Op::set_attributes, Stateid(), which, value);
  ask(std::move(change));
  EXPECT_EQ(status, Status::invalid);
}

TEST_F(AclOverNfsTest, lists_that_are_too_long_or_cut_are_refused) {
  open_file("a");
  AclEntries longest(v4::kAclEntriesMost);
  for (std::size_t i = 0; i < longest.size(); ++i)
    longest[i] = {AclEntry::Type::allow, 0, AclEntry::kReadData, std::to_string(i + 1)};
  EXPECT_EQ(set_acl(longest), Status::ok);
  longest.push_back(longest.back());
  EXPECT_EQ(set_acl(longest), Status::file_too_big);
  XdrReader million(bytes_of(AclEntries(1'000'000)));
  EXPECT_EQ(v4::read_acl(million).error(), Status::file_too_big);
  EXPECT_EQ(set(bytes_of(u32{1'000'000})), Status::bad_xdr);
  const Buffer whole = bytes_of(list_of({"A::OWNER@:rwa", "A::5:rx"}));
  for (std::size_t cut = 0; cut < whole.size(); cut += 4)
    EXPECT_EQ(set(whole.slice(0, cut)), Status::bad_xdr);
  EXPECT_EQ(set(bytes_of(list_of({"A::OWNER@:rwa"}), u32{0})), Status::bad_xdr) << "something follows";
}

class AclOfNfs3Test : public AclOverNfsTest {
 protected:
  // As Linux sends a list: how long it is, and entries of tag, id and permissions.
  using Entries = std::vector<std::array<u32, 3>>;
  struct List {
    Entries entries;
    void put_xdr(XdrWriter& out) const {
      out.put(static_cast<u32>(entries.size()));
      out.put(static_cast<u32>(entries.size()));
      for (const auto& entry : entries)
        for (const u32 field : entry) out.put(field);
    }
    void get_xdr(XdrReader& in) {
      const u32 count = in.number();
      EXPECT_EQ(in.number(), count);
      entries.resize(std::min<std::size_t>(count, in.left()));
      for (auto& entry : entries)
        for (u32& field : entry) field = in.number();
    }
  };
  v3::Status set_lists(u32 which, const Entries& access, const Entries& handed_on) {
    XdrWriter out;
    out.put(file);
    out.put(which);
    out.put(List{access});
    out.put(List{handed_on});
    return static_cast<v3::Status>(answer(program, call(2, std::move(out))).number());
  }
  std::pair<Entries, Entries> lists() {
    XdrWriter out;
    out.put(file);
    out.put(u32{15});
    XdrReader in = answer(program, call(1, std::move(out)));
    EXPECT_EQ(in.number(), 0u);
    EXPECT_TRUE(read_xdr<std::optional<v3::Attributes>>(in).value_or(std::nullopt));
    EXPECT_EQ(in.number(), 15u);
    const List access = read_xdr<List>(in).value_or(List());
    const List handed_on = read_xdr<List>(in).value_or(List());
    EXPECT_TRUE(in.ok() && in.left() == 0);
    return {access.entries, handed_on.entries};
  }
  v3::AclProgram program{context};
};

TEST_F(AclOfNfs3Test, shows_and_sets_the_list_that_mounts_have) {
  open_file("a");
  const Entries by_mode{{1, 0, 6}, {4, 0, 0}, {16, 0, 0}, {32, 0, 0}};
  EXPECT_EQ(lists(), std::pair(by_mode, Entries())) << "clients expect a mask";
  // In any order.
  EXPECT_EQ(set_lists(1, {{1, 0, 6}, {4, 0, 4}, {2, 1001, 7}, {32, 0, 0}, {16, 0, 5}}, {}), v3::Status::ok);
  EXPECT_EQ(posix("a"), "u:rw-,u1001:rwx,g:r--,m:r-x,o:---");
  EXPECT_EQ(lists().first, (Entries{{1, 0, 6}, {2, 1001, 7}, {4, 0, 4}, {16, 0, 5}, {32, 0, 0}}));
  EXPECT_EQ(set_lists(1, {{1, 0, 6}, {4, 0, 4}, {16, 0, 4}, {32, 0, 4}}, {}), v3::Status::ok);
  EXPECT_EQ(posix("a"), "none") << "the mode says it all";
  EXPECT_EQ(inode("a").mode & 0777, 0644);
  who = {true, 1000, 1000, {}};
  EXPECT_EQ(set_lists(1, by_mode, {}), v3::Status::not_owner);
}

struct SilentClient final : ClientCalls {
  runtime::Task<Result<Buffer>> call(OutgoingCall, runtime::Duration) override {
    co_return fail(Errc::timed_out);
  }
  bool has_ended() const override { return ended; }
  bool ended = false;
};
runtime::Task<void> learn_exports_later(detail::Context* context) {
  co_await context->env.executor().sleep(std::chrono::seconds(3));
  EXPECT_TRUE(co_await context->exports.refresh());
}
runtime::Task<v3::Status> ask_new_server(detail::Context* context, Call call) {
  runtime::Scope scope(context->env.executor());
  scope.spawn(learn_exports_later(context));
  v3::AclProgram program(*context);
  const Answer got = co_await program.answer(std::move(call));
  co_return static_cast<v3::Status>(XdrReader(Buffer::join(got.body)).number());
}

TEST_F(AclOfNfs3Test, calls_wait_for_the_cluster_while_their_client_is_there) {
  const auto client = std::make_shared<SilentClient>();
  connection = client;
  for (const v3::Status expected : {v3::Status::ok, v3::Status::try_later}) {
    detail::Context started(node, *this, "secret");
    XdrWriter out;
    out.put(root());
    out.put(u32{15});
    EXPECT_EQ(sim::run(world, node, ask_new_server(&started, call(1, std::move(out)))).value(), expected);
    client->ended = true;
  }
}

TEST_F(AclOfNfs3Test, directories_hand_lists_on) {
  file = root();
  const Entries all{{0x1001, 0, 7}, {0x1002, 5, 5}, {0x1004, 0, 5}, {0x1010, 0, 5}, {0x1020, 0, 0}};
  EXPECT_EQ(set_lists(4, {}, all), v3::Status::ok);
  EXPECT_EQ(lists().second, all);
  EXPECT_EQ(set_lists(1, {{1, 0, 7}, {4, 0, 5}, {16, 0, 5}, {32, 0, 5}}, {}), v3::Status::ok);
  EXPECT_EQ(lists().second, all) << "the call was not about it";
  EXPECT_EQ(set_lists(5, {{1, 0, 7}, {4, 0, 5}, {16, 0, 5}, {32, 0, 5}}, {}), v3::Status::ok);
  EXPECT_EQ(lists().second, Entries());
}

TEST_F(AclOfNfs3Test, bad_lists_are_refused) {
  open_file("a");
  const auto refused = [&](const Entries& list) { return set_lists(1, list, {}); };
  EXPECT_EQ(refused({{1, 0, 6}}), v3::Status::invalid);
  EXPECT_EQ(refused({{1, 0, 6}, {4, 0, 8}, {32, 0, 0}}), v3::Status::invalid);
  EXPECT_EQ(refused({{1, 0, 6}, {4, 0, 0}, {32, 0, 0}, {0x10020, 0, 0}}), v3::Status::invalid);
  EXPECT_EQ(refused({{1, 0, 6}, {2, 5, 0}, {4, 0, 0}, {32, 0, 0}}), v3::Status::invalid) << "without a mask";
  EXPECT_EQ(refused(Entries(1'000'000)), v3::Status::file_too_big);
  XdrWriter cut;
  cut.put(file);
  cut.put(u32{1});
  cut.put(u32{1'000'000});
  EXPECT_EQ(sim::run(world, node, program.answer(call(2, std::move(cut)))).value().accepted,
            Accepted::bad_arguments);
  EXPECT_EQ(posix("a"), "none");
}

}  // namespace acl_test
}  // namespace claudefs::access::nfs
