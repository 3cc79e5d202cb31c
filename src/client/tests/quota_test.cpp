// Goal: only the write that exceeds the quota fails, and accepted bytes are never lost to a quota. Method:
// clients over simulated messages; one user has a limit and another has none.
#include "meta/quota.h"

#include <gtest/gtest.h>

#include "client/tests/shared_cluster.h"
#include "meta/levels.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;
using meta::QuotaKind;
using meta::QuotaSubject;

const Caller kAlice{1001, 1001, {}}, kBob{1002, 1002, {}};
constexpr QuotaSubject kAlices{QuotaKind::user, VolumeId{1}, 1001};

Options with(NameSync names) {
  Options out;
  out.names = names;
  return out;
}

class QuotaTest : public ::testing::TestWithParam<NameSync> {
 protected:
  QuotaTest() {
    cluster.raise_level();
    AttributeChange open_to_all;
    open_to_all.mode = 0777;
    EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(meta::kRootInode, open_to_all)).has_value());
    cluster.world.run_for(1s);
  }
  template <class Op>
  typename Op::Reply ask(const Op& op) {
    return *wire::decode<typename Op::Reply>(
        *cluster.run(a, a.router->call_raw(ShardId{0}, Op::kKind, {}, wire::encode(op))));
  }
  void limit(i64 bytes, i64 inodes = 0) {
    meta::SetQuota op{kAlices, {}};
    op.limits.hard = {bytes, inodes};
    EXPECT_TRUE(ask(op).unheard.empty());
    cluster.world.run_for(1s);  // time for the mounts to hear of it
  }
  meta::QuotaUse used(const QuotaSubject& subject = kAlices) {
    for (const auto& row : ask(meta::ListQuota{}).rows)
      if (row.subject == subject) return row.use;
    return {};
  }
  InodeId make_directory(const std::string& name) {
    NewNode node;
    node.parent = meta::kRootInode;
    node.name = name;
    node.mode = 0777;
    const auto made = cluster.run(a, a.fs->make_directory(node));
    EXPECT_TRUE(made.has_value()) << made.error().to_string();
    return made->id;
  }
  Opened create(SharedCluster::Client& at, const std::string& name, Caller by,
                InodeId parent = meta::kRootInode) {
    NewNode node;
    node.parent = parent;
    node.name = name;
    node.mode = 0666;
    node.caller = by;
    OpenFlags flags;
    flags.write = true;
    auto made = cluster.run(at, at.fs->create_file(node, flags));
    EXPECT_TRUE(made.has_value()) << made.error().to_string();
    return *made;
  }
  Errc write(SharedCluster::Client& at, HandleId handle, u64 offset, u64 length, char with = 'x',
             bool append = false) {
    auto done =
        cluster.run(at, at.fs->write(handle, offset, Buffer::adopt(std::string(length, with)), append));
    return done ? Errc::ok : done.error().code;
  }
  Errc fsync(SharedCluster::Client& at, HandleId handle) {
    auto done = cluster.run(at, at.fs->fsync(handle));
    return done ? Errc::ok : done.error().code;
  }
  std::string read(SharedCluster::Client& at, HandleId handle, u64 offset, u64 length) {
    auto got = cluster.run(at, at.fs->read(handle, offset, length));
    std::string out;
    if (got)
      for (const Buffer& piece : got->pieces) out += piece.text();
    return out;
  }
  // Writes pieces until one is refused. Returns the number of accepted bytes.
  u64 fill(SharedCluster::Client& at, HandleId handle, u64 piece) {
    for (u64 offset = 0;; offset += piece) {
      const Errc code = write(at, handle, offset, piece);
      if (code == Errc::ok && offset < 4_MiB) continue;
      EXPECT_EQ(code, Errc::quota_exceeded);
      return offset;
    }
  }

  void close(SharedCluster::Client& at, const Opened& file) {
    EXPECT_TRUE(cluster.run(at, at.fs->release(file.handle)).has_value());
  }

  SharedCluster cluster{7};
  SharedCluster::Client& a = cluster.add_client("a", with(GetParam()));
  SharedCluster::Client& b = cluster.add_client("b", with(GetParam()));
};

TEST_P(QuotaTest, a_write_is_refused_before_it_is_taken_and_what_was_taken_stays) {
  const Opened file = create(a, "f", kAlice);
  limit(1_MiB);
  const u64 taken = fill(a, file.handle, 64_KiB);
  EXPECT_EQ(taken, 1_MiB);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(used().bytes, static_cast<i64>(1_MiB));
  // Existing bytes may be overwritten. There is no room for more, on any mount.
  EXPECT_EQ(write(a, file.handle, 0, 64_KiB, 'y'), Errc::ok);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(read(a, file.handle, 0, 64_KiB), std::string(64_KiB, 'y'));
  const Opened other = create(b, "g", kAlice);
  EXPECT_EQ(write(b, other.handle, 0, 1), Errc::quota_exceeded);
  EXPECT_EQ(fsync(b, other.handle), Errc::ok);
  // A user without a limit is not affected.
  const Opened bobs = create(b, "h", kBob);
  EXPECT_EQ(write(b, bobs.handle, 0, 2_MiB), Errc::ok);
  EXPECT_EQ(fsync(b, bobs.handle), Errc::ok);
}

TEST_P(QuotaTest, a_mapping_of_a_full_file_writes_its_changes_back) {
  const Opened file = create(a, "f", kAlice);
  limit(1_MiB);
  ASSERT_EQ(fill(a, file.handle, 64_KiB), 1_MiB);
  ASSERT_EQ(fsync(a, file.handle), Errc::ok);
  const std::string base(4096, 'x');
  std::string mapped = base;
  for (std::size_t at = 0; at < mapped.size(); at += 64) mapped[at] = 'm';
  ASSERT_EQ(write(a, file.handle, 1, 1, 'w'), Errc::ok);
  const auto write_back = [&](std::optional<Buffer> from, std::function<bool()> is_current) {
    const CachedWrite page{file.handle, 0, Buffer::copy_of(mapped), std::move(from), std::move(is_current)};
    return cluster.run(a, a.fs->caching().write_back(page)).value();
  };
  EXPECT_FALSE(write_back(std::nullopt, [] { return true; })) << "its commit would not be under the lease";
  EXPECT_EQ(read(a, file.handle, 0, 3), "xwx");
  EXPECT_TRUE(write_back(Buffer::copy_of(base), nullptr));
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  mapped[1] = 'w';
  EXPECT_EQ(read(a, file.handle, 0, 4096), mapped);
  EXPECT_EQ(used().bytes, static_cast<i64>(1_MiB));
}

TEST_P(QuotaTest, users_see_what_counts_for_them_and_nothing_of_others) {
  const InodeId top = make_directory("top"), inner = make_directory("inner");
  close(a, create(a, "f", kBob));
  const Opened file = create(a, "f2", kAlice);
  EXPECT_EQ(write(a, file.handle, 0, 5000), Errc::ok);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  meta::SetQuota directory{{QuotaKind::directory, VolumeId{1}, top.value}, {}};
  directory.limits.hard = {0, 20};
  while (!ask(meta::CountDirectory{directory.subject}).done) {
  }
  ask(directory);
  limit(1_MiB);
  const Caller alice{1001, 1001, {2000}};
  const QuotaTable in_top = cluster.run(a, a.fs->quotas(top, alice)).value();
  std::vector<std::string> subjects;
  for (const auto& [subject, line] : in_top) subjects.push_back(meta::to_string(subject));
  EXPECT_EQ(subjects,
            (std::vector<std::string>{"volume 1", "user 1001 in volume 1", "group 1001 in volume 1",
                                      "group 2000 in volume 1", meta::to_string(directory.subject)}));
  EXPECT_EQ(in_top.at(kAlices).limits.hard.bytes, static_cast<i64>(1_MiB));
  EXPECT_EQ(in_top.at(kAlices).use, (meta::QuotaUse{5120, 1}));
  EXPECT_EQ(in_top.at({QuotaKind::group, VolumeId{1}, 1001}).use, (meta::QuotaUse{5120, 1}));  // unlimited
  EXPECT_EQ(in_top.at(directory.subject).limits.hard.inodes, 20);
  EXPECT_EQ(cluster.run(a, a.fs->quotas(inner, alice)).value().size(), 4u);
}

TEST_P(QuotaTest, a_report_counts_what_this_client_did_a_moment_ago) {
  const InodeId top = make_directory("top");
  for (i64 files = 1; files <= 20; ++files) {
    close(a, create(a, "f" + std::to_string(files), kAlice, top));
    EXPECT_EQ(cluster.run(a, a.fs->quotas(top, kAlice)).value().at(kAlices).use.inodes, files);
  }
}

TEST_P(QuotaTest, what_is_cut_off_can_be_written_elsewhere_at_once) {
  const Opened file = create(a, "f", kAlice), other = create(b, "g", kAlice);
  limit(256_KiB);
  EXPECT_EQ(fill(a, file.handle, 16_KiB), 256_KiB);
  AttributeChange shorter;
  shorter.size = 128_KiB;
  shorter.handle = file.handle;
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, shorter)).has_value());
  EXPECT_EQ(write(b, other.handle, 0, 100'000), Errc::ok);
  EXPECT_EQ(write(b, other.handle, 100'000, 100'000), Errc::quota_exceeded);
  EXPECT_EQ(fsync(b, other.handle), Errc::ok);
  EXPECT_LE(used().bytes, static_cast<i64>(256_KiB));
}

TEST_P(QuotaTest, clients_that_buffer_share_what_is_left) {
  const Opened file = create(a, "f", kAlice), other = create(b, "g", kAlice);
  limit(1_MiB);
  u64 taken = 0;
  for (u64 i = 0; i < 60; ++i) {
    taken += write(a, file.handle, i * 20'000, 20'000) == Errc::ok ? 20'000 : 0;
    taken += write(b, other.handle, i * 20'000, 20'000) == Errc::ok ? 20'000 : 0;
  }
  EXPECT_LE(taken, 1_MiB);
  EXPECT_GE(taken, 1_MiB - 40'000);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(fsync(b, other.handle), Errc::ok);
  EXPECT_LE(used().bytes, static_cast<i64>(1_MiB));
}

TEST_P(QuotaTest, bytes_from_before_a_limit_are_kept_however_late_their_commit_is) {
  const Opened file = create(a, "f", kAlice);
  ASSERT_EQ(fsync(a, file.handle), Errc::ok);
  a.chunks->delay = 15s;
  ASSERT_EQ(write(a, file.handle, 0, 300'000), Errc::ok);
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, {.mode = 0600, .uid = kAlice.uid})));
  limit(4096);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(file.inode.id))->size, 300'000u);
  EXPECT_GE(used().bytes, 300'000);
  EXPECT_EQ(write(a, file.handle, 300'000, 100'000), Errc::quota_exceeded);
}

// These commits have no reservation, and come in the seconds in which a shard still admits earlier bytes.
TEST_P(QuotaTest, a_new_limit_binds_copies_and_writes_without_a_lease) {
  ask(meta::SetLevel{meta::kAwaitedWriteLevel});
  const Opened source = create(a, "source", kBob), file = create(a, "f", kAlice);
  ASSERT_EQ(write(a, source.handle, 0, 300'000), Errc::ok);
  ASSERT_EQ(fsync(a, source.handle), Errc::ok);
  limit(100'000);
  const auto copied = cluster.run(a, a.fs->copy_range({source.handle, 0, file.handle, 0, 300'000}));
  ASSERT_FALSE(copied.has_value());
  EXPECT_EQ(copied.error().code, Errc::quota_exceeded);

  OpenFlags flags;
  flags.write = true;
  const HandleId there = cluster.run(b, b.fs->open(file.inode.id, flags)).value().handle;
  for (int turn = 0; turn < 2; ++turn) {
    ASSERT_EQ(write(a, file.handle, 0, 1000, 'a', true), Errc::ok);
    ASSERT_EQ(write(b, there, 0, 1000, 'b', true), Errc::ok);
  }
  EXPECT_EQ(write(a, file.handle, 0, 300'000, 'a', true), Errc::quota_exceeded);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(fsync(b, there), Errc::ok);
  EXPECT_EQ(used().bytes, 4096);
}

TEST_P(QuotaTest, a_new_limit_keeps_earlier_stores_to_a_mapping_without_a_lease) {
  ask(meta::SetLevel{meta::kAwaitedWriteLevel});
  const Opened file = create(a, "f", kAlice);
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, {.size = 1_MiB})));
  const HandleId there = cluster.run(b, b.fs->open(file.inode.id, {.write = true})).value().handle;
  for (int turn = 0; turn < 2; ++turn) {
    ASSERT_EQ(write(a, file.handle, 0, 1000, 'a', true), Errc::ok);
    ASSERT_EQ(write(b, there, 0, 1000, 'b', true), Errc::ok);
  }
  limit(100'000);
  const CachedWrite stores{file.handle, 0, Buffer::adopt(std::string(300'000, 'm')), Buffer::zeros(300'000)};
  EXPECT_TRUE(cluster.run(a, a.fs->caching().write_back(stores)));
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_GT(used().bytes, 300'000);
}

// While the write waits for room in the quota, its session ends and another client writes.
TEST_P(QuotaTest, a_write_that_outlives_its_session_asks_for_the_lease_anew) {
  const Opened file = create(a, "f", kAlice);
  OpenFlags flags;
  flags.write = true;
  const auto there = cluster.run(b, b.fs->open(file.inode.id, flags));
  ASSERT_TRUE(there.has_value());
  limit(1_MiB);
  EXPECT_EQ(write(a, file.handle, 0, 10, '-'), Errc::ok);
  cluster.world.isolate("a");
  runtime::Scope scope(a.node.executor());
  bool written = false;
  scope.spawn([](FileSystem* fs, HandleId handle, bool* done) -> runtime::Task<void> {
    *done = (co_await fs->write(handle, 0, Buffer::adopt(std::string(3'000, 'a'))).result()).has_value();
  }(a.fs.get(), file.handle, &written));
  cluster.world.run_for(12s);
  EXPECT_EQ(write(b, there->handle, 0, 10, 'b'), Errc::ok);
  cluster.world.heal();
  ASSERT_TRUE(cluster.world.run_until([&] { return written; }, 20s));
  EXPECT_EQ(a.fs->lease_stats().sessions_lost, 1u);
  EXPECT_EQ(read(b, there->handle, 0, 10), std::string(10, 'a'));
  EXPECT_EQ(read(a, file.handle, 0, 10), std::string(10, 'a'));
}

TEST_P(QuotaTest, an_append_is_refused_whole) {
  const Opened file = create(a, "f", kAlice);
  limit(64_KiB);
  for (int i = 0; i < 6; ++i) EXPECT_EQ(write(a, file.handle, 0, 10'000, 'a', true), Errc::ok);
  EXPECT_EQ(write(a, file.handle, 0, 10'000, 'b', true), Errc::quota_exceeded);
  EXPECT_EQ(write(a, file.handle, 0, 4'000, 'c', true), Errc::ok);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(read(a, file.handle, 0, 100'000), std::string(60'000, 'a') + std::string(4'000, 'c'));
}

TEST_P(QuotaTest, what_was_taken_before_a_limit_is_kept) {
  const Opened file = create(a, "f", kAlice);
  EXPECT_EQ(write(a, file.handle, 0, 500'000), Errc::ok);
  limit(100'000);
  EXPECT_EQ(write(a, file.handle, 500'000, 1000), Errc::quota_exceeded);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(read(a, file.handle, 0, 1_MiB), std::string(500'000, 'x'));
  EXPECT_EQ(write(a, file.handle, 0, 500'000, 'y'), Errc::ok);
  EXPECT_EQ(write(a, file.handle, 499'999, 700), Errc::quota_exceeded);
}

TEST_P(QuotaTest, a_limit_that_comes_later_binds_what_was_set_aside_of_another) {
  const Opened file = create(a, "f", kAlice);
  limit(1_MiB);
  EXPECT_EQ(write(a, file.handle, 0, 10'000), Errc::ok);
  // This also reserves some quota for the next write.
  EXPECT_EQ(write(a, file.handle, 10'000, 20'000), Errc::ok);
  meta::SetQuota group{{QuotaKind::group, VolumeId{1}, 1001}, {}};
  group.limits.hard = {10'000, 0};
  EXPECT_TRUE(ask(group).unheard.empty());
  cluster.world.run_for(1s);
  EXPECT_EQ(write(a, file.handle, 30'000, 1000), Errc::quota_exceeded);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  EXPECT_EQ(read(a, file.handle, 0, 1_MiB), std::string(30'000, 'x'));
  EXPECT_EQ(write(a, file.handle, 0, 30'000, 'y'), Errc::ok);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
}

// Bob is known to have no limit, because somebody else has one. Then he gets one that is passed already.
TEST_P(QuotaTest, a_limit_that_is_passed_when_it_comes_binds_at_once) {
  limit(1_MiB);
  const Opened file = create(a, "f", kBob);
  EXPECT_EQ(write(a, file.handle, 0, 100'000), Errc::ok);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  meta::SetQuota bobs{{QuotaKind::user, VolumeId{1}, 1002}, {}};
  bobs.limits.hard = {50'000, 0};
  EXPECT_TRUE(ask(bobs).unheard.empty());
  cluster.world.run_for(12s);
  const Opened second = create(a, "g", kBob);
  EXPECT_EQ(write(a, second.handle, 0, 1000), Errc::quota_exceeded);
  EXPECT_EQ(write(a, second.handle, 0, 1000), Errc::quota_exceeded);
  EXPECT_EQ(fsync(a, second.handle), Errc::ok);
}

TEST_P(QuotaTest, reservations_end_with_the_file_the_session_and_the_owner) {
  const Opened file = create(a, "f", kAlice), other = create(b, "g", kAlice);
  limit(1_MiB);
  for (u64 i = 0; i < 4; ++i) EXPECT_EQ(write(a, file.handle, i * 50'000, 50'000), Errc::ok);
  ASSERT_TRUE(cluster.run(a, a.fs->release(file.handle)).has_value());
  // All quota but what the file uses. More than that was reserved for it, and must have been given back.
  EXPECT_EQ(write(b, other.handle, 0, 1_MiB - 200'000 - 2048), Errc::ok);
  EXPECT_EQ(fsync(b, other.handle), Errc::ok);
  AttributeChange away;
  away.uid = 1002;
  ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(other.inode.id, away)).has_value());
  EXPECT_EQ(write(b, other.handle, 0, 3_MiB), Errc::ok);  // the file belongs to Bob now
  EXPECT_EQ(fsync(b, other.handle), Errc::ok);
  const Opened third = create(a, "h", kAlice);
  EXPECT_EQ(write(a, third.handle, 0, 800'000), Errc::ok);
  EXPECT_EQ(fsync(a, third.handle), Errc::ok);
}

TEST_P(QuotaTest, without_a_limit_nothing_is_asked) {
  const Opened file = create(b, "f", kBob);
  EXPECT_EQ(write(b, file.handle, 0, 10), Errc::ok);
  EXPECT_EQ(fsync(b, file.handle), Errc::ok);
  const auto messages_of_a_write = [&](const Opened& at, u64 offset) {
    const u64 before = cluster.requests;
    EXPECT_EQ(write(b, at.handle, offset, 10), Errc::ok);
    return cluster.requests - before;
  };
  EXPECT_EQ(messages_of_a_write(file, 10), 0u);
  EXPECT_EQ(fsync(b, file.handle), Errc::ok);
  limit(1_MiB);                                  // another user's limit
  EXPECT_EQ(messages_of_a_write(file, 20), 1u);  // one message for all files of these owners
  EXPECT_EQ(messages_of_a_write(file, 30), 0u);
  const Opened second = create(b, "g", kBob);
  EXPECT_EQ(messages_of_a_write(second, 0), 0u);
}

TEST_P(QuotaTest, inodes_are_limited_too) {
  limit(0, 3);
  create(a, "1", kAlice), create(b, "2", kAlice), create(a, "3", kAlice);
  NewNode node;
  node.parent = meta::kRootInode;
  node.name = "4";
  node.caller = kAlice;
  const auto refused = cluster.run(a, a.fs->create_file(node, {}));
  ASSERT_FALSE(refused.has_value());
  EXPECT_EQ(refused.error().code, Errc::quota_exceeded);
  const auto directory = cluster.run(a, a.fs->make_directory(node));
  ASSERT_FALSE(directory.has_value());
  EXPECT_EQ(directory.error().code, Errc::quota_exceeded);
  create(b, "5", kBob);
  limit(0, 0);
  create(a, "4", kAlice);
  EXPECT_EQ(used().inodes, 4);
}

// The client knows the open files from before the quota. They must be charged all the same; the file beside
// the directory must not.
TEST_P(QuotaTest, a_directory_that_gets_a_quota_binds_who_has_files_in_it_open) {
  const InodeId directory = make_directory("d");
  const Opened inside = create(a, "d", kAlice, directory);
  const Opened beside = create(a, "beside", kAlice);
  EXPECT_EQ(write(a, inside.handle, 0, 1000), Errc::ok);
  meta::SetQuota op{{QuotaKind::directory, VolumeId{1}, directory.value}, {}};
  op.limits.hard = {100'000, 0};
  EXPECT_TRUE(ask(op).unheard.empty());
  cluster.world.run_for(12s);
  EXPECT_EQ(write(a, beside.handle, 0, 200'000), Errc::ok);
  EXPECT_EQ(write(a, inside.handle, 1000, 200'000), Errc::quota_exceeded);
  EXPECT_EQ(fsync(a, inside.handle), Errc::ok);
  EXPECT_EQ(read(a, inside.handle, 0, 1_MiB), std::string(1000, 'x'));
}

TEST_P(QuotaTest, usage_shows_the_tightest_limit) {
  const InodeId directory = make_directory("d");
  const auto usage = [&](InodeId where) { return *cluster.run(b, b.fs->usage(where)); };
  const FileSystemUsage all = usage(meta::kRootInode);
  meta::SetQuota op{{QuotaKind::directory, VolumeId{1}, directory.value}, {}};
  op.limits.hard = {65536, 5};
  EXPECT_TRUE(ask(op).unheard.empty());
  cluster.world.run_for(1s);
  const Opened file = create(a, "f", Caller{}, directory);
  EXPECT_EQ(write(a, file.handle, 0, 40'000), Errc::ok);
  EXPECT_EQ(write(a, file.handle, 40'000, 40'000), Errc::quota_exceeded);
  EXPECT_EQ(fsync(a, file.handle), Errc::ok);
  const FileSystemUsage inside = usage(file.inode.id);
  EXPECT_EQ(inside.inodes_used, 2u);
  EXPECT_EQ(inside.inodes_free, 3u);
  EXPECT_EQ(inside.total_bytes, 65536u);
  EXPECT_EQ(inside.free_bytes, 65536u - 40'448u);
  EXPECT_EQ(usage(meta::kRootInode).total_bytes, all.total_bytes);
}

// With names=fast both have quota set aside for many files. It must serve whoever needs it.
TEST_P(QuotaTest, all_of_a_limit_can_be_used_and_no_more) {
  limit(1_MiB, 200);
  int made = 0, written = 0;
  NewNode node;
  node.parent = meta::kRootInode;
  node.caller = kAlice;
  OpenFlags flags;
  flags.write = true;
  for (int i = 0; i < 300; ++i) {
    SharedCluster::Client& at = i % 100 < 70 ? a : b;
    node.name = std::to_string(i);
    const auto file = cluster.run(at, at.fs->create_file(node, flags));
    if (i % 100 == 99) cluster.world.run_for(3s);  // what is idle goes back
    if (!file) {
      EXPECT_EQ(file.error().code, Errc::quota_exceeded);
      continue;
    }
    ++made;
    if (made % 5 == 0) written += write(at, file->handle, 0, 1000) == Errc::ok;
    close(at, *file);
  }
  EXPECT_EQ(made, 200);
  cluster.world.run_for(3s);
  EXPECT_EQ(used().inodes, 200);
  EXPECT_EQ(written, 40);
  EXPECT_EQ(used().bytes, 40 * 1024);
}

TEST_P(QuotaTest, who_makes_many_files_asks_seldom) {
  if (GetParam() == NameSync::sync) GTEST_SKIP() << "there each file is a request";
  limit(100_MiB, 100'000);
  const InodeId directory = make_directory("d");
  const auto make = [&](int i) {
    const Opened file = create(a, std::to_string(i), kAlice, directory);
    EXPECT_EQ(write(a, file.handle, 0, 5000), Errc::ok);
    close(a, file);
  };
  for (int i = 0; i < 20; ++i) make(i);
  const u64 before = cluster.requests;
  for (int i = 20; i < 1020; ++i) make(i);
  EXPECT_LT(cluster.requests - before, 100u);
  cluster.world.run_for(3s);
  EXPECT_EQ(used().inodes, 1020);
  EXPECT_EQ(used().bytes, 1020 * 5120);
}

INSTANTIATE_TEST_SUITE_P(Names, QuotaTest, ::testing::Values(NameSync::sync, NameSync::fast),
                         [](const auto& names) { return names.param == NameSync::sync ? "sync" : "fast"; });

}  // namespace
}  // namespace claudefs::client::testing
