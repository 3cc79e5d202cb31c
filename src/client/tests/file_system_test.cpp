// Goal: the verbs keep the promises of file_system.h: a client reads its own writes, close-to-open, each
// error is reported once.
// Method: the real metadata state machine and chunks in memory, in a simulated world. Files are compared with
// plain strings, which have no ranges, extents or chunks.
#include "client/file_system.h"

#include <gtest/gtest.h>
#include <random>

#include <set>

#include "base/tests/noise.h"
#include "client/tests/fake_cluster.h"
#include "sim/run.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
using testing::FakeCluster;

constexpr InodeId kRoot = meta::kRootInode;
const OpenFlags kReadWrite{true, true, false, false};

NewNode named(std::string name, InodeId parent = kRoot) {
  NewNode node;
  node.parent = parent;
  node.name = std::move(name);
  node.mode = 0644;
  return node;
}

std::string joined(const ReadResult& result) {
  std::string out;
  for (const Buffer& piece : result.pieces) out += piece.text();
  return out;
}

std::string random_text(sim::RandomStream& random, u64 size) { return noise_text(size, random.next()); }

class FileSystemTest : public ::testing::Test {
 protected:
  template <class T>
  T run(runtime::Task<T> task) {
    auto value = sim::run(world_, node_, std::move(task), 30min);
    CFS_CHECK(value.has_value());
    return std::move(*value);
  }
  std::unique_ptr<FileSystem> mount(Options options = {}) {
    auto fs = cluster_.mount(node_, options);
    EXPECT_TRUE(run(fs->start()));
    return fs;
  }
  std::string read_all(FileSystem& fs, HandleId handle) {
    std::string out;
    for (;;) {
      const std::string part = joined(run(fs.read(handle, out.size(), 1_MiB)).value());
      if (part.empty()) return out;
      out += part;
    }
  }
  u64 size_of(FileSystem& fs, InodeId inode) { return run(fs.get_attributes(inode)).value().size; }

  sim::World world_{7};
  sim::Node& node_ = world_.add_node("client");
  FakeCluster cluster_{node_};
};

TEST_F(FileSystemTest, ARandomReadOfAHugeFileAsksOnlyForTheExtentsNearIt) {
  const auto fs = mount();
  const InodeId file = run(fs->make_node(named("huge"))).value().id;
  const meta::ChunkRef chunk = run(cluster_.chunks->store({Buffer::zeros(1_MiB)})).value().chunks.front().ref;
  const auto questions_for = [&](u64 size, u64 step, u64 length, u64 reads) {
    meta::CommitWrite grow;
    grow.inode = file;
    for (u64 at = size_of(*fs, file); at < size; at += 1_MiB) grow.extents.push_back({at, 1_MiB, chunk});
    EXPECT_TRUE(run(cluster_.router.call(ShardId{0}, grow)));
    const HandleId handle = run(fs->open(file, {})).value().handle;
    const int before = cluster_.router.calls[meta::GetExtents::kKind];
    for (u64 i = 0; i < reads; ++i)
      EXPECT_EQ(run(fs->read(handle, 100_MiB + i * step, length)).value().size(), length);
    EXPECT_TRUE(run(fs->release(handle)));
    return cluster_.router.calls[meta::GetExtents::kKind] - before;
  };
  EXPECT_LT(questions_for(1_GiB, 1_MiB, 4096, 900), 250) << "all its extents fit into the cache";
  EXPECT_EQ(questions_for(26_GiB + 1_MiB, 1_MiB, 4096, 900), 900);
  EXPECT_EQ(questions_for(26_GiB + 2_MiB, 1_MiB, 1_MiB, 6), 2)
      << "the second read shows that they are in order";
}

TEST_F(FileSystemTest, MoreInlineContentThanTheCacheHoldsIsReadAtOnceOrAsAStream) {
  constexpr u64 kSize = 24_MiB;
  const auto fs = mount();
  const auto questions_for = [&](const std::string& name, u64 length) {
    const InodeId file = run(fs->make_node(named(name))).value().id;
    for (u64 at = 0; at < kSize;) {
      meta::CommitWrite grow;
      grow.inode = file;
      for (int i = 0; i < 64; ++i, at += 4_KiB)
        grow.extents.push_back({at, 4_KiB, meta::InlineData{Buffer::zeros(4_KiB)}});
      EXPECT_TRUE(run(cluster_.router.call(ShardId{0}, grow)));
    }
    const HandleId handle = run(fs->open(file, {})).value().handle;
    const int before = cluster_.router.calls[meta::GetExtents::kKind];
    for (u64 at = 0; at < kSize; at += length)
      EXPECT_EQ(run(fs->read(handle, at, length)).value().size(), length);
    return cluster_.router.calls[meta::GetExtents::kKind] - before;
  };
  const int least = questions_for("at once", kSize);
  EXPECT_LE(questions_for("stream", 128_KiB), least * 3 / 2);
}

// Without this, a read that renews the access time would make the kernel drop its pages, which these tests do
// not expect.
Options without_access_times() {
  Options options;
  options.access_times = AccessTimes::none;
  return options;
}

void overwrite(std::string& file, u64 offset, const std::string& data) {
  if (file.size() < offset + data.size()) file.resize(offset + data.size());
  file.replace(offset, data.size(), data);
}

// Uses every verb that changes or shows the content of a file, with write-backs in between and at the same
// time.
TEST_F(FileSystemTest, AFileAgreesWithAString) {
  Options options;
  options.dirty_bytes_per_file = 256_KiB;
  options.flush_run_bytes = 100_KiB;
  auto fs = mount(options);
  cluster_.router.delay = 300us;
  cluster_.chunks->delay = 2ms;
  for (u64 seed = 1; seed <= 8; ++seed) {
    sim::RandomStream random(seed, "file");
    std::string file;
    Opened opened = run(fs->create_file(named("f" + std::to_string(seed)), kReadWrite)).value();
    const u64 space = seed % 2 == 0 ? 1_MiB : 60_KiB;
    for (int step = 0; step < 150; ++step) {
      const u64 offset = random.between(0, space);
      const u64 length = random.between(1, random.coin() ? 5000 : space / 4);
      switch (random.between(0, 11)) {
        case 0: {
          ASSERT_TRUE(run(fs->fsync(opened.handle)));
          break;
        }
        case 1: {
          AttributeChange change;
          change.size = offset;
          ASSERT_TRUE(run(fs->set_attributes(opened.inode.id, change)));
          file.resize(offset);
          break;
        }
        case 2: {
          world_.run_for(std::chrono::milliseconds(random.between(1, 1500)));
          break;
        }
        case 3: {
          AllocateRequest request;
          request.mode = random.coin() ? AllocateMode::punch_hole : AllocateMode::zero_range;
          request.keep_size = request.mode == AllocateMode::punch_hole || random.coin();
          request.offset = offset;
          request.length = length;
          ASSERT_TRUE(run(fs->allocate(opened.handle, request)));
          if (!request.keep_size && file.size() < offset + length) file.resize(offset + length);
          for (u64 i = offset; i < std::min<u64>(file.size(), offset + length); ++i) file[i] = '\0';
          break;
        }
        case 4: {
          ASSERT_TRUE(run(fs->flush(opened.handle)));
          ASSERT_TRUE(run(fs->release(opened.handle)));
          opened = run(fs->open(opened.inode.id, kReadWrite)).value();
          break;
        }
        case 5:
        case 6: {
          const std::string got = joined(run(fs->read(opened.handle, offset, length)).value());
          ASSERT_EQ(got, offset < file.size() ? file.substr(offset, length) : "")
              << "seed " << seed << " step " << step;
          break;
        }
        default: {
          const std::string data = random_text(random, length);
          ASSERT_TRUE(run(fs->write(opened.handle, offset, Buffer::copy_of(data))));
          overwrite(file, offset, data);
        }
      }
      ASSERT_EQ(size_of(*fs, opened.inode.id), file.size()) << "seed " << seed << " step " << step;
    }
    ASSERT_EQ(read_all(*fs, opened.handle), file) << "seed " << seed;
    ASSERT_TRUE(run(fs->release(opened.handle)));
    auto other = mount();
    const Opened again = run(other->open(opened.inode.id, OpenFlags{})).value();
    ASSERT_EQ(read_all(*other, again.handle), file) << "seed " << seed << ", through another client";
    ASSERT_TRUE(run(other->stop()));
  }
  EXPECT_EQ(fs->dirty_bytes(), 0u);
  ASSERT_TRUE(run(fs->stop()));
}

// Later parts of the stream are stored while earlier ones are committed. Sometimes the stream goes back, and
// commits fail.
TEST_F(FileSystemTest, AStreamIsWrittenBackWhileItGoesOn) {
  Options options;
  options.flush_run_bytes = 512_KiB;
  options.dirty_bytes_per_file = 4_MiB;
  auto fs = mount(options);
  cluster_.router.delay = 300us;
  for (u64 seed = 1; seed <= 30; ++seed) {
    sim::RandomStream random(seed, "stream");
    cluster_.chunks->delay = random.between_times(100us, 5ms);
    std::string file;
    Opened opened = run(fs->create_file(named("s" + std::to_string(seed)), kReadWrite)).value();
    u64 offset = 0;
    for (int step = 0; step < 120; ++step) {
      if (random.chance(200'000)) offset -= std::min<u64>(offset, random.between(1, 600_KiB));
      const std::string data = random_text(random, random.between(1, 200_KiB));
      ASSERT_TRUE(run(fs->write(opened.handle, offset, Buffer::copy_of(data))));
      overwrite(file, offset, data);
      offset += data.size();
      if (random.coin()) world_.run_for(random.between_times(10us, 2ms));
      if (random.chance(50'000)) cluster_.router.fail_kind[meta::CommitWrite::kKind] = {Errc::timed_out, 1};
      const u64 from = offset - std::min<u64>(offset, random.between(1, 1_MiB));
      ASSERT_TRUE(joined(run(fs->read(opened.handle, from, 512_KiB)).value()) == file.substr(from, 512_KiB))
          << "seed " << seed << " step " << step;
    }
    ASSERT_TRUE(run(fs->fsync(opened.handle)));
    ASSERT_TRUE(run(fs->release(opened.handle)));
    auto other = mount();
    const Opened again = run(other->open(opened.inode.id, OpenFlags{})).value();
    ASSERT_TRUE(read_all(*other, again.handle) == file) << "seed " << seed;
    ASSERT_TRUE(run(other->stop()));
  }
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, AStreamIsCutByContentWhateverTheWritesWere) {
  auto fs = mount(without_access_times());
  sim::RandomStream random(3, "stream");
  const std::string content = random_text(random, 20_MiB);
  std::size_t after_first = 0;
  for (const u64 step : {u64{1_MiB}, u64{130'000}}) {
    const Opened opened = run(fs->create_file(named("s" + std::to_string(step)), kReadWrite)).value();
    for (u64 at = 0; at < content.size(); at += step)
      ASSERT_TRUE(
          run(fs->write(opened.handle, at, Buffer::copy_of(std::string_view(content).substr(at, step)))));
    ASSERT_TRUE(run(fs->release(opened.handle)));
    const Opened again = run(fs->open(opened.inode.id, OpenFlags{})).value();
    EXPECT_TRUE(again.keep_cache);
    EXPECT_TRUE(read_all(*fs, again.handle) == content);
    if (after_first == 0) after_first = cluster_.chunks->chunks.size();
  }
  // The second copy stored no new chunks.
  EXPECT_EQ(cluster_.chunks->chunks.size(), after_first);
  EXPECT_GT(after_first, 50u);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, ChunksAreFetchedAheadOfReadsInOrderOnly) {
  auto writer = mount(), fs = mount();
  sim::RandomStream random = world_.stream("content");
  const Opened made = run(writer->create_file(named("f"), kReadWrite)).value();
  const std::string content = random_text(random, 24_MiB);
  ASSERT_TRUE(run(writer->write(made.handle, 0, Buffer::copy_of(as_bytes(content)))));
  ASSERT_TRUE(run(writer->release(made.handle)));
  const HandleId handle = run(fs->open(made.inode.id, OpenFlags{})).value().handle;
  const data::ChunkIoStats& stats = cluster_.chunks->stats();
  const u64 chunk = content.size() / stats.chunks_stored;  // on average
  const auto fetched = [&](u64 offset, u64 length) {
    const u64 before = stats.chunks_read;
    EXPECT_EQ(joined(run(fs->read(handle, offset, length)).value()), content.substr(offset, length));
    world_.run_for(std::chrono::seconds(1));
    return stats.chunks_read - before;
  };
  // Random places: nothing is fetched ahead.
  for (const u64 offset : {9_MiB, 3_MiB, 20_MiB, 6_MiB}) EXPECT_LE(fetched(offset, 4_KiB), 2u);
  EXPECT_TRUE(cluster_.chunks->expected.empty());
  // Sequential reads, some of them swapped as the kernel may do: the client reads ahead, in the end by 8 MiB.
  u64 sum = 0;
  for (const u64 step : {0, 1, 3, 2, 4, 5, 7, 6}) sum += fetched(step * 1_MiB, 1_MiB);
  EXPECT_GE(sum * chunk, 15_MiB);
  EXPECT_LE(sum * chunk, 28_MiB);
  // What comes after that is announced once.
  const std::vector<meta::ChunkRef>& announced = cluster_.chunks->expected;
  for (const meta::ChunkRef& ref : announced) EXPECT_EQ(std::ranges::count(announced, ref), 1);
  EXPECT_GE(announced.size() * chunk, 12_MiB);
  EXPECT_LE(announced.size() * chunk, 20_MiB);
  // Small reads fetch ahead in large steps, so that the chunks can share calls.
  int steps = 0;
  for (u64 offset = 8_MiB; offset < 13_MiB; offset += 128_KiB)
    if (fetched(offset, 128_KiB) * chunk >= 1_MiB) ++steps;
  EXPECT_GE(steps, 2);
}

TEST_F(FileSystemTest, WhatAnotherClientClosedIsSeenByWhoOpensLater) {
  auto one = mount(without_access_times());
  auto two = mount(without_access_times());
  const Opened writer = run(one->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(one->write(writer.handle, 0, Buffer::copy_of("first"))));
  ASSERT_TRUE(run(one->release(writer.handle)));
  const InodeId inode = run(two->lookup(kRoot, "f")).value().id;
  Opened reader = run(two->open(inode, OpenFlags{})).value();
  EXPECT_FALSE(reader.keep_cache);
  EXPECT_EQ(read_all(*two, reader.handle), "first");
  ASSERT_TRUE(run(two->release(reader.handle)));
  reader = run(two->open(inode, OpenFlags{})).value();
  EXPECT_TRUE(reader.keep_cache);
  ASSERT_TRUE(run(two->release(reader.handle)));

  const Opened again = run(one->open(inode, kReadWrite)).value();
  EXPECT_TRUE(again.keep_cache) << "its own writes do not make its pages stale";
  ASSERT_TRUE(run(one->write(again.handle, 0, Buffer::copy_of("later"))));
  ASSERT_TRUE(run(one->release(again.handle)));
  reader = run(two->open(inode, OpenFlags{})).value();
  EXPECT_FALSE(reader.keep_cache);
  EXPECT_EQ(read_all(*two, reader.handle), "later");
  ASSERT_TRUE(run(one->stop()));
  ASSERT_TRUE(run(two->stop()));
}

TEST_F(FileSystemTest, WhatIsWrittenWhileAHoleIsMadeGivesTheFileItsSize) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  const std::string begin(2000, 'a');
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of(begin))));
  ASSERT_TRUE(run(fs->fsync(opened.handle)));
  cluster_.router.delay = 20ms;
  AllocateRequest hole;
  hole.mode = AllocateMode::punch_hole;
  hole.keep_size = true;
  hole.offset = 1000;
  hole.length = 100'000;
  std::vector<runtime::Task<Result<void>>> both;
  both.push_back(fs->allocate(opened.handle, hole));
  both.push_back(fs->write(opened.handle, 5000, Buffer::copy_of("behind")));
  for (const Result<void>& done : run(runtime::join_all(node_.executor(), std::move(both))))
    ASSERT_TRUE(done);
  EXPECT_EQ(size_of(*fs, opened.inode.id), 5006);
  ASSERT_TRUE(run(fs->fsync(opened.handle)));
  EXPECT_EQ(size_of(*fs, opened.inode.id), 5006);
  EXPECT_EQ(read_all(*fs, opened.handle).substr(0, 1001), begin.substr(0, 1000) + std::string(1, '\0'));
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, AnUnlinkedFileLivesWhileItIsOpen) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of("still here"))));
  ASSERT_TRUE(run(fs->unlink(kRoot, "f", {})));
  EXPECT_EQ(run(fs->lookup(kRoot, "f")).error().code, Errc::not_found);
  EXPECT_EQ(run(fs->get_attributes(opened.inode.id)).value().nlink, 0u);
  ASSERT_TRUE(run(fs->fsync(opened.handle)));
  EXPECT_EQ(read_all(*fs, opened.handle), "still here");
  world_.run_for(11s);
  EXPECT_EQ(cluster_.router.held, std::vector<InodeId>{opened.inode.id});
  ASSERT_TRUE(run(fs->release(opened.handle)));
  cluster_.router.held.clear();
  world_.run_for(11s);
  EXPECT_TRUE(cluster_.router.held.empty());
  ASSERT_TRUE(run(fs->stop()));
}

// Programs keep thousands of temporary files without names, so closing one must not cost a message about all
// others.
TEST_F(FileSystemTest, ToCloseAnUnlinkedFileDoesNotSpeakOfTheOthers) {
  auto fs = mount();
  std::vector<HandleId> handles;
  for (int number = 0; number < 50; ++number) {
    const std::string name = fmt::format("f{}", number);
    handles.push_back(run(fs->create_file(named(name), kReadWrite)).value().handle);
    ASSERT_TRUE(run(fs->unlink(kRoot, name, {})));
  }
  const u64 before = cluster_.router.calls[meta::HoldOpen::kKind];
  for (const HandleId handle : handles) ASSERT_TRUE(run(fs->release(handle)));
  world_.run_for(1s);
  EXPECT_EQ(cluster_.router.calls[meta::HoldOpen::kKind], before);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, AHoleIsSkippedWithOneQuestionHoweverLargeItIs) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(opened.handle, u64{1} << 41, Buffer::copy_of("end"))));
  ASSERT_TRUE(run(fs->fsync(opened.handle)));
  const u64 before = cluster_.router.calls[meta::GetExtents::kKind];
  EXPECT_EQ(run(fs->seek(opened.handle, 0, SeekTarget::data)).value(), u64{1} << 41);
  EXPECT_EQ(run(fs->seek(opened.handle, 5, SeekTarget::hole)).value(), 5);
  EXPECT_EQ(run(fs->seek(opened.handle, u64{1} << 41, SeekTarget::hole)).value(), (u64{1} << 41) + 3);
  EXPECT_LE(cluster_.router.calls[meta::GetExtents::kKind], before + 1);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, WhereContentLiesIsKnownAfterACloseUntilItChanges) {
  auto fs = mount();
  const Opened made = run(fs->create_file(named("f"), kReadWrite)).value();
  const auto piece = [&](const std::string& text) {
    const Opened opened = run(fs->open(made.inode.id, kReadWrite)).value();
    if (!text.empty()) EXPECT_TRUE(run(fs->write(opened.handle, 1_MiB, Buffer::copy_of(text))));
    const ReadResult got = run(fs->read(opened.handle, 1_MiB, 5)).value();
    EXPECT_TRUE(run(fs->release(opened.handle)));
    return got.pieces.empty() ? std::string() : std::string(got.pieces.front().text());
  };
  ASSERT_TRUE(run(fs->write(made.handle, 0, Buffer::copy_of(std::string(2 << 20, 'a')))));
  ASSERT_TRUE(run(fs->release(made.handle)));
  EXPECT_EQ(piece(""), "aaaaa");
  const u64 before = cluster_.router.calls[meta::GetExtents::kKind];
  for (int i = 0; i < 10; ++i) EXPECT_EQ(piece(""), "aaaaa");
  EXPECT_EQ(cluster_.router.calls[meta::GetExtents::kKind], before);
  EXPECT_EQ(piece("other"), "other");
  EXPECT_EQ(piece(""), "other");
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, RoomThatIsNotThereCannotBeAllocated) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  AllocateRequest request;
  request.length = 100_GiB;
  EXPECT_EQ(run(fs->allocate(opened.handle, request)).error().code, Errc::no_space);
  request.keep_size = true;
  EXPECT_EQ(run(fs->allocate(opened.handle, request)).error().code, Errc::no_space);
  request.length = 100_MiB;
  EXPECT_TRUE(run(fs->allocate(opened.handle, request)).has_value());
  EXPECT_EQ(size_of(*fs, opened.inode.id), 0);
  ASSERT_TRUE(run(fs->stop()));
}

// cp -a and tar set attributes between the last write and the close. These changes need no message of their
// own.
TEST_F(FileSystemTest, ChangesOfAttributesRideOnTheWrite) {
  auto one = mount(without_access_times());
  auto two = mount(without_access_times());
  const Opened opened = run(one->create_file(named("f"), kReadWrite)).value();
  const InodeId inode = opened.inode.id;
  const meta::Time then{1'000'000, 5};
  AttributeChange times, mode, owner;
  times.accessed = times.modified = then;
  mode.mode = 0640;
  owner.uid = owner.gid = 7;
  ASSERT_TRUE(run(one->write(opened.handle, 0, Buffer::copy_of("content"))));
  cluster_.router.calls.clear();
  for (const AttributeChange& change : {times, owner, mode})
    ASSERT_TRUE(run(one->set_attributes(inode, change)));
  const Inode here = run(one->get_attributes(inode)).value();
  EXPECT_EQ(here.modified, then);
  EXPECT_EQ(here.mode & 07777, 0640);
  EXPECT_EQ(here.uid, 7u);
  EXPECT_EQ(cluster_.router.calls[meta::SetAttributes::kKind], 0);
  ASSERT_TRUE(run(one->release(opened.handle)));
  EXPECT_EQ(cluster_.router.calls[meta::CommitWrite::kKind], 1);
  const Inode there = run(two->get_attributes(inode)).value();
  EXPECT_EQ(there.size, 7u);
  EXPECT_EQ(there.modified, then);
  EXPECT_EQ(there.accessed, then);
  EXPECT_EQ(there.mode & 07777, 0640);
  EXPECT_EQ(there.uid, 7u);

  // A write gives the file a later time than the one that was set before it. Another client sees the
  // attributes that were set.
  const Opened again = run(one->open(inode, kReadWrite)).value();
  ASSERT_TRUE(run(one->set_attributes(inode, times)));
  ASSERT_TRUE(run(one->write(again.handle, 0, Buffer::copy_of("C"))));
  ASSERT_TRUE(run(one->set_attributes(inode, mode)));
  ASSERT_TRUE(run(one->fsync(again.handle)));
  EXPECT_GT(run(two->get_attributes(inode)).value().modified, then);
  // A refused change is reported, but the written bytes are kept.
  cluster_.router.fail_kind[meta::CommitWrite::kKind] = {Errc::not_permitted, 1};
  ASSERT_TRUE(run(one->write(again.handle, 7, Buffer::copy_of("!"))));
  mode.mode = 0600;
  ASSERT_TRUE(run(one->set_attributes(inode, mode)));
  EXPECT_EQ(run(one->fsync(again.handle)).error().code, Errc::not_permitted);
  EXPECT_EQ(run(two->get_attributes(inode)).value().size, 8u);
  EXPECT_EQ(run(two->get_attributes(inode)).value().mode & 07777, 0640);
  ASSERT_TRUE(run(one->release(again.handle)));
  ASSERT_TRUE(run(one->stop()));
  ASSERT_TRUE(run(two->stop()));
}

TEST_F(FileSystemTest, ALostWriteIsToldOncePerHandle) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  const Opened second = run(fs->open(opened.inode.id, OpenFlags{})).value();
  cluster_.router.fail_kind[meta::CommitWrite::kKind] = {Errc::no_space, 1};
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of("lost"))));
  world_.run_for(3s);
  EXPECT_EQ(run(fs->fsync(opened.handle)).error().code, Errc::no_space);
  EXPECT_TRUE(run(fs->fsync(opened.handle)));
  EXPECT_EQ(run(fs->flush(second.handle)).error().code, Errc::no_space);
  EXPECT_TRUE(run(fs->flush(second.handle)));
  EXPECT_EQ(size_of(*fs, opened.inode.id), 0u);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, ALossThatNobodyWasToldOfReachesALaterHandle) {
  auto fs = mount();
  const Opened first = run(fs->create_file(named("f"), kReadWrite)).value();
  const auto lose_a_write = [&] {
    cluster_.router.fail_kind[meta::CommitWrite::kKind] = {Errc::no_space, 1};
    ASSERT_TRUE(run(fs->write(first.handle, 0, Buffer::copy_of("lost"))));
    world_.run_for(3s);
  };
  const auto open = [&](OpenFlags flags) { return run(fs->open(first.inode.id, flags)).value().handle; };
  lose_a_write();
  EXPECT_TRUE(run(fs->release(open({})))) << "a reader's close is no report";
  EXPECT_FALSE(run(fs->fsync(open({}))));
  EXPECT_TRUE(run(fs->fsync(open(kReadWrite))));
  EXPECT_FALSE(run(fs->fsync(first.handle)));
  lose_a_write();
  EXPECT_FALSE(run(fs->flush(open(kReadWrite))));
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, ALossThatNobodyButACloseHasReportedFailsOneFsync) {
  auto fs = mount();
  const InodeId file = run(fs->create_file(named("f"), {})).value().inode.id;
  const auto open = [&](OpenFlags flags) { return run(fs->open(file, flags)).value().handle; };
  const auto lose_a_write = [&] {
    const HandleId writer = open(kReadWrite);
    cluster_.router.fail_kind[meta::CommitWrite::kKind] = {Errc::no_space, 1};
    EXPECT_TRUE(run(fs->write(writer, 0, Buffer::copy_of("lost"))));
    return writer;
  };
  HandleId writer = lose_a_write();
  EXPECT_FALSE(run(fs->flush_inherited(writer)));
  EXPECT_FALSE(run(fs->fsync(open({}))));
  EXPECT_TRUE(run(fs->fsync(open({}))));
  writer = lose_a_write();
  EXPECT_FALSE(run(fs->flush_inherited(writer)));
  EXPECT_FALSE(run(fs->fsync(writer)));
  EXPECT_TRUE(run(fs->fsync(writer)));
  EXPECT_FALSE(run(fs->release(lose_a_write())));
  EXPECT_FALSE(run(fs->fsync(open({}))));
  EXPECT_FALSE(run(fs->release(lose_a_write())));
  EXPECT_TRUE(run(fs->fsync(open({.write = true, .truncate = true})))) << "the file is written anew";
  EXPECT_FALSE(run(fs->release(lose_a_write())));
  ASSERT_TRUE(run(fs->set_attributes(file, {.size = 0})));
  EXPECT_TRUE(run(fs->fsync(open(kReadWrite))));
  ASSERT_TRUE(run(fs->stop()));
}

// So many pieces take several commits.
TEST_F(FileSystemTest, WritesBeyondAPendingAppendKeepTheirOffsets) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  std::string expected = "appended";
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of(expected), true)));
  for (int i = 0; i < 600; ++i) {
    const std::string record(1000, static_cast<char>('a' + i % 26));
    expected.append(9, '\0');
    ASSERT_TRUE(run(fs->write(opened.handle, expected.size(), Buffer::copy_of(record))));
    expected += record;
  }
  ASSERT_TRUE(run(fs->stop()));
  auto other = mount();
  EXPECT_EQ(size_of(*other, opened.inode.id), expected.size());
  EXPECT_TRUE(read_all(*other, run(other->open(opened.inode.id, {})).value().handle) == expected);
  ASSERT_TRUE(run(other->stop()));
}

// Offsets gather at the end of the file and at the start of the last append. Pauses let the timer commit.
TEST_F(FileSystemTest, AppendsMixedWithOtherChangesGiveTheContentOfALocalFile) {
  auto fs = mount();
  std::mt19937_64 random(1);
  const auto one_of = [&](std::initializer_list<u64> all) { return all.begin()[random() % all.size()]; };
  for (int round = 0; round < 150; ++round) {
    const Opened opened = run(fs->create_file(named(std::to_string(round)), kReadWrite)).value();
    std::string expected;
    for (u64 step = 0, appended_at = 0; step < 8; ++step) {
      std::string bytes(one_of({4, 5000, 70'000, 600'000}), 0);
      for (std::size_t i = 0; i < bytes.size(); i += 3) bytes[i] = static_cast<char>(random());
      const u64 size = expected.size(), kind = random() % 8;
      const auto ending_at = [&](u64 end) { return end - std::min<u64>(end, bytes.size()); };
      const u64 offset = kind < 3 ? size : one_of({size, size + 9, ending_at(size), ending_at(appended_at)});
      if (kind < 3) appended_at = size;
      if (kind == 7) {
        ASSERT_TRUE(run(fs->set_attributes(opened.inode.id, {.size = offset})));
        expected.resize(offset);
      } else {
        ASSERT_TRUE(run(fs->write(opened.handle, offset, Buffer::copy_of(bytes), kind < 3)));
        expected.resize(std::max<u64>(size, offset + bytes.size()));
        expected.replace(offset, bytes.size(), bytes);
      }
      if (random() % 3 == 0) world_.run_for(1500ms);
    }
    ASSERT_TRUE(run(fs->fsync(opened.handle)));
    ASSERT_TRUE(read_all(*fs, opened.handle) == expected) << "round " << round;
    ASSERT_TRUE(run(fs->release(opened.handle)));
  }
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, AWriteSurvivesAnOutage) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of("kept"))));
  cluster_.router.failures = 1;
  fs->set_patience(0s);
  EXPECT_EQ(run(fs->fsync(opened.handle)).error().code, Errc::timed_out);
  EXPECT_EQ(read_all(*fs, opened.handle), "kept");
  EXPECT_TRUE(run(fs->fsync(opened.handle)));
  auto other = mount();
  const Opened again = run(other->open(opened.inode.id, OpenFlags{})).value();
  EXPECT_EQ(read_all(*other, again.handle), "kept");
  ASSERT_TRUE(run(fs->stop()));
  ASSERT_TRUE(run(other->stop()));
}

TEST_F(FileSystemTest, AnAppendWhoseAnswersAreLostIsThereOnce) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  for (const std::string line : {"one\n", "two\n"}) {
    ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of(line), true)));
    cluster_.router.lost_answers = 2;
    EXPECT_TRUE(run(fs->fsync(opened.handle)));
  }
  EXPECT_EQ(read_all(*fs, opened.handle), "one\ntwo\n");
  // It is not known whether the append was done. So it is not repeated, and the program gets an error.
  fs->set_patience(0s);
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of("last\n"), true)));
  cluster_.router.lost_answers = 1;
  EXPECT_EQ(run(fs->fsync(opened.handle)).error().code, Errc::io_error);
  EXPECT_TRUE(run(fs->fsync(opened.handle)));
  auto other = mount();
  const Opened again = run(other->open(opened.inode.id, OpenFlags{})).value();
  EXPECT_EQ(read_all(*other, again.handle), "one\ntwo\nlast\n");
  ASSERT_TRUE(run(fs->stop()));
  ASSERT_TRUE(run(other->stop()));
}

TEST_F(FileSystemTest, OperationsWaitForTheCluster) {
  auto fs = mount();
  fs->set_patience(1h);
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of("kept"))));
  cluster_.router.failures = 40;
  const runtime::Instant began = node_.now();
  EXPECT_TRUE(run(fs->fsync(opened.handle)));  // the outage causes no error
  EXPECT_EQ(cluster_.router.failures, 0);
  EXPECT_GT(node_.now() - began, 30s);
  auto other = mount();
  const Opened again = run(other->open(opened.inode.id, OpenFlags{})).value();
  cluster_.router.failures = 10;
  EXPECT_EQ(read_all(*other, again.handle), "kept");
  EXPECT_EQ(cluster_.router.failures, 0);
  ASSERT_TRUE(run(fs->stop()));
  ASSERT_TRUE(run(other->stop()));
}

TEST_F(FileSystemTest, AnExpiredSessionIsRenewed) {
  auto fs = mount();
  cluster_.router.fail_kind[meta::Create::kKind] = {Errc::fenced, 1};
  EXPECT_TRUE(run(fs->create_file(named("f"), kReadWrite)));
  EXPECT_EQ(cluster_.router.calls[meta::OpenSession::kKind], 2);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, NamesAndKinds) {
  auto fs = mount();
  const Inode directory = run(fs->make_directory(named("d"))).value();
  NewNode link = named("s", directory.id);
  link.type = FileType::symlink;
  link.target = "../elsewhere";
  const Inode symlink = run(fs->make_node(link)).value();
  EXPECT_EQ(run(fs->read_link(symlink.id)).value(), "../elsewhere");
  const Inode file = run(fs->make_node(named("f", directory.id))).value();
  EXPECT_EQ(run(fs->link(file.id, kRoot, "g", {})).value().nlink, 2u);
  RenameRequest rename;
  rename.old_parent = kRoot;
  rename.old_name = "g";
  rename.new_parent = directory.id;
  rename.new_name = "h";
  EXPECT_TRUE(run(fs->rename(rename)));
  EXPECT_EQ(run(fs->lookup(directory.id, "h")).value().id, file.id);
  EXPECT_EQ(run(fs->remove_directory(kRoot, "d", {})).error().code, Errc::not_empty);
  EXPECT_EQ(run(fs->lookup(directory.id, std::string(256, 'x'))).error().code, Errc::name_too_long);
  EXPECT_TRUE(run(fs->set_xattr(file.id, "user.a", Buffer::copy_of("b"), meta::XattrMode::create)));
  EXPECT_EQ(run(fs->get_xattr(file.id, "user.a")).value().text(), "b");
  EXPECT_EQ(run(fs->list_xattrs(file.id)).value(), std::vector<std::string>{"user.a"});
  EXPECT_TRUE(run(fs->remove_xattr(file.id, "user.a")));
  EXPECT_EQ(run(fs->get_xattr(file.id, "user.a")).error().code, Errc::no_data);
  const FileSystemUsage usage = run(fs->usage()).value();
  EXPECT_EQ(usage.total_bytes, 1_GiB);
  EXPECT_EQ(usage.free_bytes, 768_MiB);
  EXPECT_EQ(usage.inodes_used, 4u);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, AnyPositionOfADirectoryCanBeContinued) {
  auto fs = mount();
  std::set<std::string> names;
  for (int i = 0; i < 700; ++i) {
    names.insert("n" + std::to_string(i));
    ASSERT_TRUE(run(fs->make_node(named("n" + std::to_string(i)))));
  }
  const HandleId handle = run(fs->open_directory(kRoot)).value();
  for (const bool with_attributes : {false, true}) {
    std::set<std::string> seen;
    u64 after = 0;
    for (;;) {
      const DirectoryPage page = run(fs->read_directory(handle, after, with_attributes)).value();
      if (page.entries.empty()) break;
      // Like a kernel with a small buffer: takes a few entries of each page, then asks again from there.
      for (std::size_t i = 0; i < std::min<std::size_t>(page.entries.size(), 37); ++i) {
        EXPECT_TRUE(seen.insert(page.entries[i].name).second) << page.entries[i].name;
        EXPECT_EQ(page.entries[i].attributes.has_value(), with_attributes);
        after = page.entries[i].cookie;
      }
    }
    EXPECT_EQ(seen, names);
  }
  fs->release_directory(handle);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, AReadOfStoredBytesDirtyOnesAndHolesCopiesNothing) {
  auto fs = mount();
  const HandleId file = run(fs->create_file(named("f"), kReadWrite)).value().handle;
  ASSERT_TRUE(run(fs->write(file, 10, Buffer::copy_of("stored bytes"))));
  ASSERT_TRUE(run(fs->fsync(file)));
  const Buffer dirty = Buffer::copy_of("new");
  std::string wanted(3_MiB + 3, '\0');
  wanted.replace(10, 12, "stored bytes");
  for (const u64 offset : {u64{8}, u64{14}, u64{3_MiB}}) {
    ASSERT_TRUE(run(fs->write(file, offset, dirty)));
    wanted.replace(offset, 3, "new");
  }
  for (u64 offset = 0; offset < 24; ++offset)
    EXPECT_EQ(Buffer::join(run(fs->read(file, offset, 7)).value().pieces).text(), wanted.substr(offset, 7));
  const ReadResult whole = run(fs->read(file, 0, 4_MiB)).value();
  EXPECT_TRUE(Buffer::join(whole.pieces).text() == wanted);
  EXPECT_EQ(whole.pieces.back().data(), dirty.data());
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, SeekFindsDataAndHoles) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(opened.handle, 100'000, Buffer::copy_of(std::string(50'000, 'x')))));
  AttributeChange change;
  change.size = 1_MiB;
  ASSERT_TRUE(run(fs->set_attributes(opened.inode.id, change)));
  EXPECT_EQ(run(fs->seek(opened.handle, 0, SeekTarget::data)).value(), 100'000u);
  EXPECT_EQ(run(fs->seek(opened.handle, 0, SeekTarget::hole)).value(), 0u);
  EXPECT_EQ(run(fs->seek(opened.handle, 120'000, SeekTarget::data)).value(), 120'000u);
  EXPECT_EQ(run(fs->seek(opened.handle, 120'000, SeekTarget::hole)).value(), 150'000u);
  EXPECT_EQ(run(fs->seek(opened.handle, 200'000, SeekTarget::data)).error().code, Errc::no_data);
  EXPECT_EQ(run(fs->seek(opened.handle, 1_MiB, SeekTarget::hole)).error().code, Errc::no_data);
  const Opened copy = run(fs->create_file(named("c"), kReadWrite)).value();
  CopyRequest request;
  request.from = opened.handle;
  request.from_offset = 90'000;
  request.to = copy.handle;
  request.length = 2_MiB;
  EXPECT_EQ(run(fs->copy_range(request)).value(), 1_MiB - 90'000);
  EXPECT_TRUE(read_all(*fs, copy.handle) == read_all(*fs, opened.handle).substr(90'000));
  ASSERT_TRUE(run(fs->stop()));
}

// A copy reads and stores no content: the target refers to the chunks of the source.
TEST_F(FileSystemTest, ACopyIsReferencesToTheSameChunks) {
  auto fs = mount();
  sim::RandomStream random(3, "copy");
  const std::string content = random_text(random, 3_MiB);
  const Opened from = run(fs->create_file(named("f"), kReadWrite)).value();
  const Opened to = run(fs->create_file(named("g"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(from.handle, 0, Buffer::copy_of(content))));
  ASSERT_TRUE(run(fs->fsync(from.handle)));
  std::map<codec::ChunkHash, i64> before = cluster_.router.references;
  const u64 stored = cluster_.chunks->stats().chunks_stored, read = cluster_.chunks->stats().chunks_read;
  CopyRequest request;
  request.from = from.handle;
  request.from_offset = 12'345;
  request.to = to.handle;
  request.to_offset = 100;
  request.length = 2_MiB;
  EXPECT_EQ(run(fs->copy_range(request)).value(), 2_MiB);
  EXPECT_EQ(cluster_.chunks->stats().chunks_stored, stored);
  EXPECT_EQ(cluster_.chunks->stats().chunks_read, read);
  EXPECT_EQ(read_all(*fs, to.handle), std::string(100, '\0') + content.substr(12'345, 2_MiB));
  int shared = 0;
  for (const auto& [hash, count] : cluster_.router.references) shared += count > before[hash] ? 1 : 0;
  EXPECT_GT(shared, 2);
  // Each copy counts its references: when both files have lost the content, all references are gone.
  AttributeChange nothing;
  nothing.size = 1;
  ASSERT_TRUE(run(fs->set_attributes(to.inode.id, nothing)));
  EXPECT_EQ(cluster_.router.references, before);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, AppendsOfTwoClientsAllStay) {
  auto one = mount(), two = mount();
  const Opened a = run(one->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(one->write(a.handle, 0, Buffer::copy_of("begin;"))));
  ASSERT_TRUE(run(one->fsync(a.handle)));
  const Opened b = run(two->open(a.inode.id, kReadWrite)).value();
  std::string of_one, of_two;
  for (int round = 0; round < 4; ++round) {
    // Both clients buffer appends and believe that they know the end of the file.
    for (int i = 0; i < 3; ++i) {
      ASSERT_TRUE(run(one->write(a.handle, 0, Buffer::copy_of("1a"), true)));
      ASSERT_TRUE(run(two->write(b.handle, 0, Buffer::copy_of("2b"), true)));
      of_one += "1a";
      of_two += "2b";
    }
    ASSERT_TRUE(run(two->fsync(b.handle)));
    ASSERT_TRUE(run(one->fsync(a.handle)));
  }
  const Opened again = run(two->open(a.inode.id, kReadWrite)).value();
  const std::string content = read_all(*two, again.handle);
  std::string got_one, got_two;
  for (const char c : content.substr(6)) (c == '1' || c == 'a' ? got_one : got_two) += c;
  EXPECT_EQ(content.substr(0, 6), "begin;");
  EXPECT_EQ(got_one, of_one);
  EXPECT_EQ(got_two, of_two);
  ASSERT_TRUE(run(one->stop()));
  ASSERT_TRUE(run(two->stop()));
}

TEST_F(FileSystemTest, AReadChangesTheAccessTimeOnceAndTheServerHearsOfIt) {
  auto fs = mount();
  const Opened opened = run(fs->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(opened.handle, 0, Buffer::copy_of("content"))));
  ASSERT_TRUE(run(fs->fsync(opened.handle)));
  world_.run_for(1s);
  const Inode before = run(fs->get_attributes(opened.inode.id)).value();
  read_all(*fs, opened.handle);
  const Inode after = run(fs->get_attributes(opened.inode.id)).value();
  EXPECT_GT(after.accessed, before.accessed);
  EXPECT_EQ(after.changed, before.changed);
  world_.run_for(1s);
  read_all(*fs, opened.handle);
  EXPECT_EQ(run(fs->get_attributes(opened.inode.id)).value().accessed, after.accessed);
  world_.run_for(10s);
  auto other = mount();
  EXPECT_EQ(run(other->get_attributes(opened.inode.id)).value().accessed, after.accessed);
  Options options;
  options.access_times = AccessTimes::none;
  auto quiet = mount(options);
  AttributeChange old;
  old.accessed = meta::Time{1, 0};
  ASSERT_TRUE(run(quiet->set_attributes(opened.inode.id, old)));
  const Opened unseen = run(quiet->open(opened.inode.id, kReadWrite)).value();
  read_all(*quiet, unseen.handle);
  EXPECT_EQ(run(quiet->get_attributes(opened.inode.id)).value().accessed, (meta::Time{1, 0}));
  for (auto* each : {&fs, &other, &quiet}) ASSERT_TRUE(run((*each)->stop()));
}

TEST_F(FileSystemTest, WhoKeepsTheAccessTimeAlsoKeepsTheKernelsPages) {
  auto fs = mount();
  const Opened made = run(fs->create_file(named("f"), kReadWrite)).value();
  ASSERT_TRUE(run(fs->write(made.handle, 0, Buffer::copy_of("content"))));
  ASSERT_TRUE(run(fs->release(made.handle)));
  world_.run_for(1s);
  OpenFlags flags;
  flags.keep_access_time = true;
  const Opened quiet = run(fs->open(made.inode.id, flags)).value();
  EXPECT_TRUE(quiet.keep_cache);
  EXPECT_EQ(read_all(*fs, quiet.handle), "content");
  EXPECT_EQ(run(fs->get_attributes(made.inode.id)).value().accessed, quiet.inode.accessed);
  EXPECT_FALSE(run(fs->open(made.inode.id, OpenFlags{})).value().keep_cache);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, ARemovedDirectoryInUseKeepsItsId) {
  auto fs = mount();
  const Inode first = run(fs->make_directory(named("d"))).value();
  ASSERT_TRUE(run(fs->remove_directory(kRoot, "d", {})));
  EXPECT_EQ(run(fs->get_attributes(first.id)).value().nlink, 0u);
  const Inode second = run(fs->make_directory(named("d"))).value();
  EXPECT_NE(second.id, first.id);
  fs->forget(first.id);
  EXPECT_EQ(run(fs->get_attributes(first.id)).error().code, Errc::stale);
  ASSERT_TRUE(run(fs->stop()));
}

TEST_F(FileSystemTest, ASquashedRootIsNobody) {
  Options options;
  options.squash_root = true;
  auto fs = mount(options);
  EXPECT_EQ(run(fs->make_directory(named("d"))).value().uid, 65534u);
  auto root = mount();
  NewNode closed = named("closed");
  closed.mode = 0700;
  const Inode directory = run(root->make_directory(closed)).value();
  EXPECT_EQ(run(fs->lookup(directory.id, "x")).error().code, Errc::access_denied);
  EXPECT_EQ(run(fs->make_node(named("x", directory.id))).error().code, Errc::access_denied);
  ASSERT_TRUE(run(fs->stop()));
  ASSERT_TRUE(run(root->stop()));
}

}  // namespace
}  // namespace claudefs::client
