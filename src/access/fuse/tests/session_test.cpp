// Goal: requests of the kernel get the answers that it expects; anything else is refused.
// Method: hand-made packets through a device in memory, over the real file-system library and metadata.
#include "access/fuse/session.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <set>

#include "access/fuse/detail/newer.h"
#include "access/fuse/detail/request.h"
#include "access/fuse/kernel/notifier.h"
#include "access/fuse/tests/session_fixture.h"
#include "base/tests/with_mutant.h"

namespace claudefs::access::fuse {
namespace {

TEST_F(FuseSessionTest, InitAgreesOnWhatBothCan) {
  EXPECT_EQ(init_.major, 7u);
  EXPECT_EQ(init_.max_write, 1u << 20);
  EXPECT_EQ(init_.max_pages, 256);
  EXPECT_TRUE(init_.flags & FUSE_ATOMIC_O_TRUNC);
  EXPECT_TRUE(init_.flags & FUSE_HANDLE_KILLPRIV_V2);
  EXPECT_FALSE(init_.flags & FUSE_WRITEBACK_CACHE);
  EXPECT_TRUE(init_.flags & FUSE_POSIX_LOCKS);
  EXPECT_TRUE(init_.flags & FUSE_FLOCK_LOCKS);
  EXPECT_TRUE(init_.flags & FUSE_AUTO_INVAL_DATA);
}

TEST_F(FuseSessionTest, AFileFromCreationToUnlink) {
  const Created file = create("f");
  const std::string data(300'000, 'd');
  EXPECT_EQ(write(file, 0, data).as<fuse_write_out>().size, data.size());
  EXPECT_EQ(read(file, 0, 1 << 20).body, data);
  EXPECT_EQ(read(file, data.size(), 4096).body, "");
  fuse_flush_in flush{};
  flush.fh = file.handle;
  EXPECT_EQ(ask(FUSE_FLUSH, file.node, bytes_of(flush)).error, 0);

  const Answer looked_up = ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("f"));
  const auto entry = looked_up.as<fuse_entry_out>();
  EXPECT_EQ(entry.nodeid, file.node);
  EXPECT_EQ(entry.attr.size, data.size());
  EXPECT_EQ(entry.attr.mode, S_IFREG | 0640u);
  EXPECT_EQ(entry.attr.uid, 1000u);
  EXPECT_EQ(entry.entry_valid, 1u);

  fuse_setattr_in set{};
  set.valid = FATTR_SIZE | FATTR_MODE;
  set.size = 5;
  set.mode = S_IFREG | 0600;
  const auto attributes = ask(FUSE_SETATTR, file.node, bytes_of(set)).as<fuse_attr_out>();
  EXPECT_EQ(attributes.attr.size, 5u);
  EXPECT_EQ(attributes.attr.mode, S_IFREG | 0600u);
  EXPECT_EQ(read(file, 0, 4096).body, "ddddd");

  EXPECT_EQ(session_->stats().known_inodes, 1u);
  EXPECT_EQ(ask(FUSE_UNLINK, FUSE_ROOT_ID, name("f")).error, 0);
  EXPECT_TRUE(is_absent(FUSE_ROOT_ID, "f"));
  EXPECT_EQ(read(file, 0, 4096).body, "ddddd");
  fuse_release_in release{};
  release.fh = file.handle;
  EXPECT_EQ(ask(FUSE_RELEASE, file.node, bytes_of(release)).error, 0);
  EXPECT_EQ(fs_->open_files(), 0u);
  fuse_forget_in forget{};
  forget.nlookup = 2;
  const u64 silent = post(FUSE_FORGET, file.node, bytes_of(forget));
  world_.run_for(1s);
  EXPECT_FALSE(wire_.answers.contains(silent));
  EXPECT_EQ(session_->stats().known_inodes, 0u);
}

TEST_F(FuseSessionTest, AttributesDoNotWaitInAnAnswerForTheNextPage) {
  const std::size_t page = meta::ReadDirectory().entries_max;
  for (std::size_t i = 0; i < page + 10; ++i) create(std::to_string(i));
  fuse_read_in in{};
  in.fh = ask(FUSE_OPENDIR, FUSE_ROOT_ID, bytes_of(fuse_open_in{})).as<fuse_open_out>().fh;
  in.size = 64 << 10;
  const std::size_t entry = FUSE_DIRENT_ALIGN(FUSE_NAME_OFFSET_DIRENTPLUS + 1);
  const Answer first = ask(FUSE_READDIRPLUS, FUSE_ROOT_ID, bytes_of(in));
  ASSERT_EQ(first.body.size(), (2 + page) * entry);
  in.offset = first.as<fuse_dirent>(first.body.size() - entry + sizeof(fuse_entry_out)).off;
  EXPECT_EQ(ask(FUSE_READDIRPLUS, FUSE_ROOT_ID, bytes_of(in)).body.size(), 10 * entry);
}

// Reads a listing as the kernel does: with a small buffer, each time from the position of the last entry on.
TEST_F(FuseSessionTest, DirectoriesListEachEntryOnce) {
  std::set<std::string> expected = {".", ".."};
  for (int i = 0; i < 120; ++i) {
    const std::string file = "file-" + std::to_string(i);
    create(file);
    expected.insert(file);
  }
  fuse_open_in open{};
  const u64 handle = ask(FUSE_OPENDIR, FUSE_ROOT_ID, bytes_of(open)).as<fuse_open_out>().fh;
  for (const u32 opcode : {FUSE_READDIR, FUSE_READDIRPLUS}) {
    const std::size_t head = opcode == FUSE_READDIRPLUS ? sizeof(fuse_entry_out) : 0;
    std::set<std::string> seen;
    fuse_read_in in{};
    in.fh = handle;
    in.size = 4096;
    for (;;) {
      const Answer answer = ask(opcode, FUSE_ROOT_ID, bytes_of(in));
      ASSERT_EQ(answer.error, 0);
      ASSERT_LE(answer.body.size(), in.size);
      if (answer.body.empty()) break;
      for (std::size_t at = 0; at < answer.body.size();) {
        const auto dirent = answer.as<fuse_dirent>(at + head);
        const std::string found = answer.body.substr(at + head + FUSE_NAME_OFFSET, dirent.namelen);
        EXPECT_TRUE(seen.insert(found).second) << found;
        if (head != 0 && found[0] != '.') EXPECT_EQ(answer.as<fuse_entry_out>(at).nodeid, dirent.ino);
        in.offset = dirent.off;
        at += FUSE_DIRENT_ALIGN(head + FUSE_NAME_OFFSET + dirent.namelen);
      }
    }
    EXPECT_EQ(seen, expected);
  }
}

// Such a kernel drops a name instead of asking for it again, and unmounts whatever is mounted below it.
TEST_F(FuseSessionTest, AnOldKernelKeepsNoNamesOfDirectories) {
  fuse_init_in old{};
  old.major = 7;
  old.minor = 36;
  ASSERT_EQ(ask(FUSE_INIT, 0, bytes_of(old)).error, 0);
  const auto made =
      ask(FUSE_MKDIR, FUSE_ROOT_ID, bytes_of(fuse_mkdir_in{0755, 0}) + name("d")).as<fuse_entry_out>();
  EXPECT_EQ(made.entry_valid, 0u);
  EXPECT_EQ(made.attr_valid, 1u);
  create("f");
  EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("f")).as<fuse_entry_out>().entry_valid, 1u);
  EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("d")).as<fuse_entry_out>().entry_valid, 0u);
}

TEST_F(FuseSessionTest, MalformedRequestsAreRefused) {
  EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, "no end").error, -EINVAL);
  EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, "").error, -EINVAL);
  EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("")).error, -EINVAL);
  EXPECT_EQ(ask(FUSE_OPEN, FUSE_ROOT_ID, "abc").error, -EINVAL);
  EXPECT_EQ(ask(FUSE_RENAME, FUSE_ROOT_ID, std::string(8, '\1') + name("one")).error, -EINVAL);
  EXPECT_EQ(session_->stats().malformed, 5u);
  wire_.post("short");
  fuse_write_in in{};
  in.size = 100;
  EXPECT_EQ(ask(FUSE_WRITE, 5, bytes_of(in) + "less").error, -EINVAL);
  EXPECT_EQ(ask(FUSE_READ, 5, bytes_of(fuse_read_in{})).error, -ESTALE);
  EXPECT_EQ(ask(FUSE_POLL, 5, bytes_of(fuse_poll_in{})).error, -ENOSYS);
  EXPECT_EQ(ask(9999, 5, "").error, -ENOSYS);
}

// For example the signal of a timer: the program does not expect that it ends a call that a local disk would
// finish.
TEST_F(FuseSessionTest, ASignalEndsNoCall) {
  const Created file = create("f");
  cluster_.router.silent = true;
  const u64 waiting =
      post(FUSE_FSYNC, file.node, bytes_of(fuse_fsync_in{.fh = file.handle, .fsync_flags = 0, .padding = 0}));
  const u64 looking = post(FUSE_LOOKUP, FUSE_ROOT_ID, name("f"));
  for (const u64 unique : {waiting, looking}) {
    fuse_interrupt_in interrupt{};
    interrupt.unique = unique;
    post(FUSE_INTERRUPT, 0, bytes_of(interrupt));
  }
  EXPECT_FALSE(answered(looking, 30s));
  cluster_.router.silent = false;
  ASSERT_TRUE(answered(looking, 5s) && answered(waiting, 5s));
  EXPECT_EQ(wire_.answers[looking].error, 0);
  EXPECT_EQ(wire_.answers[waiting].error, 0);
}

// The kernel reports only the first signal, and the second one may be the fatal one.
TEST_F(FuseSessionTest, AKilledProgramGetsAnAnswerButNothingLeaks) {
  cluster_.router.silent = true;
  fuse_create_in in{};
  in.flags = O_RDWR;
  in.mode = S_IFREG | 0600;
  const u64 waiting = post(FUSE_CREATE, FUSE_ROOT_ID, bytes_of(in) + name("late"));
  world_.run_for(10ms);
  fuse_interrupt_in interrupt{};
  interrupt.unique = waiting;
  post(FUSE_INTERRUPT, 0, bytes_of(interrupt));
  EXPECT_FALSE(answered(waiting, 5s));
  killed_ = 4711;
  ASSERT_TRUE(answered(waiting, 1s));
  EXPECT_EQ(wire_.answers[waiting].error, -EINTR);
  killed_ = 0;
  cluster_.router.silent = false;
  world_.run_for(5s);
  // The file was made after all, and its handle, which nobody got, was closed.
  EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("late")).error, 0);
  EXPECT_EQ(fs_->open_files(), 0u);
}

// Linux sends all pieces of an O_DIRECT write at once, and several threads may read them.
TEST_F(FuseSessionTest, ADirectAppendIsStoredInOrder) {
  const Created file = create("f");
  std::string expected;
  for (const bool kernel_knows_the_end : {true, false}) {
    u64 begin = kernel_knows_the_end ? expected.size() : 1000;
    std::vector<u64> pieces;
    for (const u64 piece : {u64{2}, u64{0}, u64{3}, u64{1}}) {
      fuse_write_in in{};
      in.fh = file.handle;
      in.offset = begin + piece * 10;
      in.size = 10;
      in.flags = O_WRONLY | O_APPEND | O_DIRECT;
      pieces.push_back(
          post(FUSE_WRITE, file.node, bytes_of(in) + std::string(10, static_cast<char>('0' + piece))));
    }
    for (const u64 unique : pieces) {
      ASSERT_TRUE(answered(unique, 1s));
      EXPECT_EQ(wire_.answers[unique].error, 0);
    }
    for (const char piece : {'0', '1', '2', '3'}) expected += std::string(10, piece);
    EXPECT_EQ(read(file, 0, 1000).body, expected);
  }
}

// The same comes of a long append by io_uring to a file that is open only for appends.
TEST_F(FuseSessionTest, ALongAppendInPiecesIsStoredInOrder) {
  const Created file = create("f");
  const std::vector<std::size_t> sizes{1u << 20, (1u << 20) - 100, 5000};
  std::string expected;
  std::vector<u64> pieces;
  for (std::size_t i = 0; i < sizes.size(); ++i)
    expected += std::string(sizes[i], static_cast<char>('a' + i));
  for (const std::size_t i : {1u, 0u, 2u}) {
    fuse_write_in in{};
    in.fh = file.handle;
    in.offset = i << 20;
    if (i == 2) in.offset -= 100;
    in.size = static_cast<u32>(sizes[i]);
    in.flags = O_WRONLY | O_APPEND;
    in.write_flags = FUSE_WRITE_LOCKOWNER;  // as for all direct I/O
    pieces.push_back(post(FUSE_WRITE, file.node, bytes_of(in) + expected.substr(in.offset, in.size)));
  }
  for (const u64 unique : pieces) ASSERT_TRUE(answered(unique, 1s));
  std::string got;
  while (got.size() < expected.size()) {
    const std::string more = read(file, got.size(), 1u << 20).body;
    ASSERT_FALSE(more.empty());
    got += more;
  }
  EXPECT_TRUE(got == expected);
}

// The kernel does not follow such a write with an fsync.
TEST_F(FuseSessionTest, AWriteWithSyncIsDurableWhenItIsAnswered) {
  const Created file = create("f", O_WRONLY);
  fuse_write_in in{};
  in.fh = file.handle;
  in.size = 3;
  in.flags = O_WRONLY | O_APPEND;
  ASSERT_EQ(ask(FUSE_WRITE, file.node, bytes_of(in) + "one").error, 0);
  EXPECT_EQ(fs_->dirty_bytes(), 3u);
  for (const int sync : {O_DSYNC | O_APPEND, O_SYNC | O_APPEND, O_DSYNC, O_SYNC}) {
    in.flags = O_WRONLY | static_cast<u32>(sync);
    ASSERT_EQ(ask(FUSE_WRITE, file.node, bytes_of(in) + "two").error, 0);
    EXPECT_EQ(fs_->dirty_bytes(), 0u);
  }
}

// The kernel follows such a write with an fsync, also if it has cut the write in two.
TEST_F(FuseSessionTest, AWriteWithSyncThroughPagesIsNotCommittedTwice) {
  offered_flags2_ = 0;
  initialise();
  const u64 node = create("f").node;
  fuse_open_in open{};
  open.flags = O_RDWR | O_DSYNC;
  fuse_write_in in{};
  in.fh = ask(FUSE_OPEN, node, bytes_of(open)).as<fuse_open_out>().fh;
  in.size = 3;
  in.flags = open.flags;
  ASSERT_EQ(ask(FUSE_WRITE, node, bytes_of(in) + "one").error, 0);
  EXPECT_EQ(fs_->dirty_bytes(), 3u);
}

// The kernel sends the second one while the first still waits if the program of the first was killed.
TEST_F(FuseSessionTest, TwoDirectAppendsAtTheSameOffsetAreBothStored) {
  const Created file = create("f");
  std::vector<u64> appends;
  for (const std::string text : {"one", "two"}) {
    fuse_write_in in{};
    in.fh = file.handle;
    in.offset = 1000;
    in.size = 3;
    in.flags = O_WRONLY | O_APPEND | O_DIRECT;
    appends.push_back(post(FUSE_WRITE, file.node, bytes_of(in) + text));
  }
  for (const u64 unique : appends) {
    ASSERT_TRUE(answered(unique, 1s));
    EXPECT_EQ(wire_.answers[unique].error, 0);
  }
  EXPECT_EQ(read(file, 0, 1000).body.size(), 6u);
}

// Another mount was faster and made something that the kernel does not accept as the answer to a create.
TEST_F(FuseSessionTest, ACreateThatMeetsAPipeMakesTheKernelLookAgain) {
  fuse_mknod_in pipe{};
  pipe.mode = S_IFIFO | 0666;
  ASSERT_EQ(ask(FUSE_MKNOD, FUSE_ROOT_ID, bytes_of(pipe) + name("p")).error, 0);
  fuse_create_in in{};
  in.flags = O_RDWR | O_CREAT;
  in.mode = S_IFREG | 0600;
  EXPECT_EQ(ask(FUSE_CREATE, FUSE_ROOT_ID, bytes_of(in) + name("p")).error, -ESTALE);
  in.flags |= O_EXCL;
  EXPECT_EQ(ask(FUSE_CREATE, FUSE_ROOT_ID, bytes_of(in) + name("p")).error, -EEXIST);
  EXPECT_EQ(fs_->open_files(), 0u);
}

TEST_F(FuseSessionTest, XattrsTellTheirSizeFirst) {
  const Created file = create("f");
  fuse_setxattr_in set{};
  set.size = 5;
  EXPECT_EQ(ask(FUSE_SETXATTR, file.node, bytes_of(set).substr(0, 8) + name("user.k") + "value").error, 0);
  fuse_getxattr_in get{};
  EXPECT_EQ(ask(FUSE_GETXATTR, file.node, bytes_of(get) + name("user.k")).as<fuse_getxattr_out>().size, 5u);
  get.size = 3;
  EXPECT_EQ(ask(FUSE_GETXATTR, file.node, bytes_of(get) + name("user.k")).error, -ERANGE);
  get.size = 64;
  EXPECT_EQ(ask(FUSE_GETXATTR, file.node, bytes_of(get) + name("user.k")).body, "value");
  EXPECT_EQ(ask(FUSE_GETXATTR, file.node, bytes_of(get) + name("user.none")).error, -ENODATA);
  EXPECT_EQ(ask(FUSE_GETXATTR, file.node, bytes_of(get) + name("system.nfs4_acl")).error, -EOPNOTSUPP);
  EXPECT_EQ(ask(FUSE_LISTXATTR, file.node, bytes_of(get)).body, name("user.k"));
}

TEST_F(FuseSessionTest, GroupsAreAskedForOnceAndAgainWhenRefused) {
  client::NewNode node;
  node.parent = InodeId{FUSE_ROOT_ID};
  node.name = "closed";
  node.mode = 0770;
  const InodeId closed = sim::run(world_, node_, fs_->make_directory(node))->value().id;
  // Of an empty directory the client knows by itself that it has no "x".
  node.parent = closed;
  node.name = "there";
  ASSERT_TRUE(sim::run(world_, node_, fs_->make_node(node)).value());
  client::AttributeChange change;
  change.gid = 500;
  ASSERT_TRUE(sim::run(world_, node_, fs_->set_attributes(closed, change)).value());
  for (int i = 0; i < 3; ++i) EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("closed")).error, 0);
  EXPECT_EQ(groups_asked_, 1);
  EXPECT_EQ(ask(FUSE_LOOKUP, closed.value, name("x")).error, -EACCES);
  EXPECT_EQ(groups_asked_, 2);
  groups_.assign(100, 7);
  groups_.push_back(500);
  EXPECT_TRUE(is_absent(closed.value, "x"));
  EXPECT_EQ(groups_asked_, 3);
}

TEST_F(FuseSessionTest, StatxTellsTheBirthAndTmpfileHasNoName) {
  fuse_create_in in{};
  in.flags = O_RDWR;
  in.mode = S_IFREG | 0666;
  in.umask = 027;
  const Answer made = ask(detail::kTmpfile, FUSE_ROOT_ID, bytes_of(in) + name("/"));
  ASSERT_EQ(made.error, 0);
  const auto entry = made.as<fuse_entry_out>();
  EXPECT_EQ(entry.attr.nlink, 0u);
  EXPECT_EQ(entry.attr.mode, S_IFREG | 0640u);
  const auto stat =
      ask(detail::kStatx, entry.nodeid, bytes_of(detail::StatxIn{})).as<detail::StatxOut>().stat;
  EXPECT_EQ(stat.mask, u32{STATX_BASIC_STATS | STATX_BTIME});
  EXPECT_EQ(stat.ino, entry.nodeid);
  EXPECT_EQ(stat.btime.seconds, static_cast<i64>(entry.attr.ctime));
  // A file without a name cannot be found by its handle; one with a name can.
  EXPECT_EQ(ask(FUSE_LOOKUP, entry.nodeid, name(".")).error, -ESTALE);
  const Created file = create("f");
  EXPECT_EQ(ask(FUSE_LOOKUP, file.node, name(".")).as<fuse_entry_out>().nodeid, file.node);
  EXPECT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("..")).as<fuse_entry_out>().nodeid, u64{FUSE_ROOT_ID});
}

TEST_F(FuseSessionTest, ADirectoryThatAnotherMountRemovedLivesUntilTheKernelForgetsIt) {
  fuse_mkdir_in in{};
  in.mode = 0750;
  const auto made = ask(FUSE_MKDIR, FUSE_ROOT_ID, bytes_of(in) + name("d")).as<fuse_entry_out>();
  fuse_read_in list{};
  list.fh = ask(FUSE_OPENDIR, made.nodeid, bytes_of(fuse_open_in{})).as<fuse_open_out>().fh;
  list.size = 4096;
  meta::RemoveDirectory remove;
  remove.parent = meta::kRootInode;
  remove.name = "d";
  ASSERT_TRUE(sim::run(world_, node_, cluster_.router.call(ShardId{0}, remove)).value().has_value());
  const Answer now = ask(FUSE_GETATTR, made.nodeid, bytes_of(fuse_getattr_in{}));
  ASSERT_EQ(now.error, 0);
  EXPECT_EQ(now.as<fuse_attr_out>().attr.nlink, 0u);
  EXPECT_EQ(now.as<fuse_attr_out>().attr.mode, S_IFDIR | 0750u);
  EXPECT_EQ(ask(FUSE_READDIR, made.nodeid, bytes_of(list)).error, -ENOENT);
  EXPECT_EQ(ask(FUSE_LOOKUP, made.nodeid, name("x")).error, -ENOENT);
  EXPECT_EQ(ask(FUSE_MKDIR, made.nodeid, bytes_of(in) + name("x")).error, -ENOENT);
  fuse_rename2_in into{};
  into.newdir = made.nodeid;
  create("f");
  EXPECT_EQ(ask(FUSE_RENAME2, FUSE_ROOT_ID, bytes_of(into) + name("f") + name("x")).error, -ENOENT);
  fuse_forget_in forget{};
  forget.nlookup = 1;
  post(FUSE_FORGET, made.nodeid, bytes_of(forget));
  EXPECT_EQ(ask(FUSE_GETATTR, made.nodeid, bytes_of(fuse_getattr_in{})).error, -ESTALE);
}

TEST_F(FuseSessionTest, ThatThereIsNoAclIsKnownWithoutAsking) {
  const Created file = create("f");
  const int asked = cluster_.router.calls[meta::GetXattr::kKind];
  fuse_getxattr_in in{};
  EXPECT_EQ(ask(FUSE_GETXATTR, file.node, bytes_of(in) + name("system.posix_acl_access")).error, -ENODATA);
  EXPECT_EQ(cluster_.router.calls[meta::GetXattr::kKind], asked);
  world_.run_for(2s);
  EXPECT_EQ(ask(FUSE_GETXATTR, file.node, bytes_of(in) + name("system.posix_acl_access")).error, -ENODATA);
  EXPECT_EQ(cluster_.router.calls[meta::GetXattr::kKind], asked);
}

// A kernel cannot move a directory from its old place during a rename.
TEST_F(FuseSessionTest, ADirectoryThatAnotherHasMovedIsDroppedWhereItWas) {
  std::map<std::string, u64> nodes;
  for (const char* parent : {"p", "q"})
    nodes[parent] = ask(FUSE_MKDIR, FUSE_ROOT_ID, bytes_of(fuse_mkdir_in{0755, 0}) + name(parent))
                        .as<fuse_entry_out>()
                        .nodeid;
  const u64 moving =
      ask(FUSE_MKDIR, nodes["p"], bytes_of(fuse_mkdir_in{0755, 0}) + name("d")).as<fuse_entry_out>().nodeid;
  const auto move_behind_our_back = [&](const std::string& from, const std::string& to,
                                        const std::string& as) {
    client::RenameRequest rename;
    rename.old_parent = InodeId{nodes[from]};
    rename.new_parent = InodeId{nodes[to]};
    rename.old_name = from == "p" ? "d" : as;
    rename.new_name = as;
    ASSERT_TRUE(sim::run(world_, node_, fs_->rename(rename)).value());
  };
  const auto is_found_in = [&](const std::string& parent, const std::string& as) {
    return ask(FUSE_LOOKUP, nodes[parent], name(as)).as<fuse_entry_out>().nodeid == moving;
  };
  move_behind_our_back("p", "q", "e");
  EXPECT_TRUE(dropped_names().empty());
  EXPECT_TRUE(is_found_in("q", "e"));
  ASSERT_EQ(dropped_names().size(), 1u);
  const Answer notice = dropped_names()[0];
  EXPECT_EQ(notice.as<fuse_notify_inval_entry_out>().parent, nodes["p"]);
  EXPECT_EQ(notice.body.substr(sizeof(fuse_notify_inval_entry_out)), name("d"));

  // No notice for a directory that the kernel has moved itself, or for a move within one directory, which
  // needs no lock.
  fuse_rename2_in back{};
  back.newdir = nodes["p"];
  ASSERT_EQ(ask(FUSE_RENAME2, nodes["q"], bytes_of(back) + name("e") + name("d")).error, 0);
  EXPECT_TRUE(is_found_in("p", "d"));
  move_behind_our_back("p", "p", "d2");
  EXPECT_EQ(ask(FUSE_LOOKUP, nodes["p"], name("d2")).error, -ESTALE) << "it may be a rename that has lost";
  EXPECT_TRUE(is_found_in("p", "d2"));
  EXPECT_EQ(dropped_names().size(), 1u);

  // To process the notice, the kernel may need a lock that it holds until it has the answer. So the answer
  // must not wait.
  back.newdir = nodes["p"];
  ASSERT_EQ(ask(FUSE_RENAME2, nodes["p"], bytes_of(back) + name("d2") + name("d")).error, 0);
  wire_.notice_takes = 10s;
  move_behind_our_back("p", "q", "f");
  const runtime::Instant began = world_.now();
  EXPECT_TRUE(is_found_in("q", "f"));
  EXPECT_TRUE(is_found_in("q", "f"));
  EXPECT_LT(world_.now() - began, 50ms);
  // If the kernel asks again while the notice is on its way, the answer waits longer.
  for (const char* parent : {"p", "q"}) ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(parent));
  EXPECT_GT(world_.now() - began, 200ms);
  EXPECT_LT(world_.now() - began, 1s);
  EXPECT_EQ(dropped_names().size(), 1u);
  world_.run_for(11s);
  EXPECT_EQ(dropped_names().size(), 2u);
#ifdef CLAUDEFS_MUTANTS
  ASSERT_TRUE(Mutant::select("fuse_directory_in_two_places"));
  move_behind_our_back("q", "p", "f");
  EXPECT_TRUE(is_found_in("p", "f"));
  EXPECT_EQ(dropped_names().size(), 2u);
  Mutant::select("");
#endif
}

// The thread that asked for the name has the answer, and has not run yet.
TEST_F(FuseSessionTest, ANoticeAboutAnInodeThatTheKernelDoesNotKnowYetComesAgain) {
  const Created file = create("f");
  wire_.notices.clear();
  wire_.notices_too_early = 3;
  dynamic_cast<Notifier&>(*session_).invalidate_attributes(InodeId{file.node});
  world_.run_for(1s);
  ASSERT_EQ(wire_.notices.size(), 1u);
  EXPECT_EQ(wire_.notices[0].as<fuse_notify_inval_inode_out>().ino, file.node);
}

TEST_F(FuseSessionTest, AnUnmountEndsTheSessionWithoutError) {
  wire_.unmount();
  EXPECT_TRUE(world_.run_until([&] { return ended_; }, 1min));
  EXPECT_TRUE(outcome_);
}

// Any prefix of a valid packet is parsed or refused, and never read beyond its end (the sanitizers check
// that).
TEST(FuseRequest, EveryPrefixOfARequestIsHandled) {
  fuse_in_header header{};
  header.opcode = FUSE_RENAME2;
  const std::string whole =
      bytes_of(header) + bytes_of(fuse_rename2_in{}) + name("from") + name("to") + "rest";
  for (std::size_t length = 0; length <= whole.size(); ++length) {
    std::string packet = whole.substr(0, length);
    header.len = static_cast<u32>(length);
    packet.replace(0, std::min(length, sizeof(header)),
                   bytes_of(header).substr(0, std::min(length, sizeof(header))));
    fuse_in_header seen{};
    const auto request = detail::parse_request(Buffer::copy_of(packet), seen);
    ASSERT_EQ(request.has_value(), length >= whole.size() - 4) << length;
    if (request) EXPECT_EQ(request->names, (std::vector<std::string>{"from", "to"}));
  }
}

}  // namespace
}  // namespace claudefs::access::fuse
