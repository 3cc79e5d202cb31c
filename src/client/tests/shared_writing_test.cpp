// Goal: several clients write to one file at the same time, and every write arrives within milliseconds.
// Method: two clients whose kernels lock pages as Linux does, over simulated messages; each client's writes
// are compared with the file.
#include <ranges>

#include <gtest/gtest.h>

#include "client/tests/fake_kernel.h"
#include "client/tests/shared_cluster.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

// Linux keeps the pages of a write locked until the write is answered, and can drop only unlocked pages. It
// first writes back pages that a program has changed through a memory map.
class LockingKernel final : public FakeKernel {
 public:
  static constexpr u64 kPage = 4096;
  explicit LockingKernel(SharedCluster::Client& at) : FakeKernel(at) {}

  // Writes the first page back last.
  Task<void> invalidate_pages(InodeId, u64 offset, u64 length) override {
    const u64 end = length == 0 ? UINT64_MAX : offset + length;
    co_await lock();
    co_await write_mapped(offset, end);
    pages_.erase(pages_.lower_bound(offset), pages_.lower_bound(end));
    locked_ = false;
  }

  // Requires that no page is mapped.
  Task<Result<void>> write(Opened file, u64 offset, std::string text, bool append) {
    const access::fuse::Transfer at{file.inode.id, file.handle, offset};
    co_await lock();
    Result<void> done = co_await cache.write_cached(at, Buffer::copy_of(text), append).result();
    locked_ = false;
    co_return done;
  }
  bool has_dirty_pages() const { return std::ranges::any_of(pages_ | std::views::values, &Page::is_dirty); }
  // Within one page of the file.
  Task<Result<void>> store_in_map(Opened file, u64 offset, std::string text) {
    const u64 begin = offset / kPage * kPage;
    co_await lock();
    if (!pages_.contains(begin)) {
      const ReadResult got = co_await read_pages(file, begin, kPage);
      pages_[begin] = {{file.inode.id, file.handle, begin}, std::string(Buffer::join(got.pieces).text())};
    }
    pages_[begin].bytes.replace(offset - begin, text.size(), text);
    pages_[begin].is_dirty = true;
    locked_ = false;
    co_return Result<void>();
  }
  Task<Result<void>> sync_map(HandleId handle) {
    co_await lock();
    co_await write_mapped(0, UINT64_MAX);
    locked_ = false;
    co_return co_await client.fs->fsync(handle).result();
  }

 private:
  struct Page {
    access::fuse::Transfer at;
    std::string bytes;
    bool is_dirty = false;
  };
  Task<void> lock() {
    while (locked_) co_await client.node.executor().sleep(100us);
    locked_ = true;
  }
  Task<void> write_mapped(u64 begin, u64 end) {
    for (auto& [offset, page] : pages_ | std::views::reverse) {
      if (offset < begin || offset >= end || !std::exchange(page.is_dirty, false)) continue;
      const Result<void> done = co_await cache.write_back(page.at, Buffer::copy_of(page.bytes)).result();
      EXPECT_TRUE(done);
    }
  }

  bool locked_ = false;
  std::map<u64, Page> pages_;  // by offset
};

struct Outcome {
  int done = 0;
  int failed = 0;
  runtime::Duration longest{0};
  void add(const Result<void>& result, runtime::Duration took) {
    ++(result ? done : failed);
    longest = std::max(longest, took);
  }
};

class SharedWritingTest : public ::testing::Test {
 protected:
  static constexpr int kWrites = 200;

  void SetUp() override {
    NewNode node;
    node.parent = meta::kRootInode;
    node.name = "shared";
    node.mode = 0644;
    OpenFlags flags;
    flags.write = true;
    const auto made = cluster.run(a, a.fs->create_file(node, flags));
    files = {*cluster.run(a, kernels[0].open_file(made->inode.id, flags)),
             *cluster.run(b, kernels[1].open_file(made->inode.id, flags))};
  }
  std::string content(std::size_t at) {
    SharedCluster::Client& client = at == 0 ? a : b;
    const auto got = cluster.run(client, client.fs->read(files[at].handle, 0, 1 << 20));
    std::string out;
    for (const Buffer& piece : got.value().pieces) out += piece.text();
    return out;
  }
  // Runs `writer` on both clients at the same time until each has done its writes.
  template <class Writer>
  void run_both(Writer writer) {
    runtime::Scope on_a(a.node.executor()), on_b(b.node.executor());
    on_a.spawn(writer(&a, &kernels[0], files[0], 'a', &outcomes[0]));
    on_b.spawn(writer(&b, &kernels[1], files[1], 'b', &outcomes[1]));
    ASSERT_TRUE(cluster.world.run_until(
        [&] {
          return outcomes[0].done + outcomes[0].failed == kWrites &&
                 outcomes[1].done + outcomes[1].failed == kWrites;
        },
        10min));
    for (const Outcome& outcome : outcomes) {
      EXPECT_EQ(outcome.failed, 0);
      EXPECT_LT(outcome.longest, 100ms);
    }
  }

  SharedCluster cluster{7};
  SharedCluster::Client& a = cluster.add_client("a");
  SharedCluster::Client& b = cluster.add_client("b");
  LockingKernel kernels[2] = {LockingKernel(a), LockingKernel(b)};
  std::vector<Opened> files;
  Outcome outcomes[2];
};

// Like >> in a shell.
Task<Result<void>> append_line(SharedCluster::Client* at, LockingKernel* kernel, InodeId inode,
                               std::string line) {
  OpenFlags flags;
  flags.write = true;
  const Opened opened = co_await kernel->open_file(inode, flags);
  co_await kernel->write(opened, 0, std::move(line), true);
  co_await at->fs->flush(opened.handle);
  co_return co_await at->fs->release(opened.handle).result();
}

TEST_F(SharedWritingTest, every_line_that_two_clients_append_arrives_in_milliseconds) {
  run_both([](SharedCluster::Client* at, LockingKernel* kernel, Opened file, char who,
              Outcome* out) -> Task<void> {
    for (int i = 0; i < kWrites; ++i) {
      const runtime::Instant began = at->node.now();
      const std::string line = fmt::format("{} {}\n", who, i);
      const Result<void> done = co_await append_line(at, kernel, file.inode.id, line).result();
      out->add(done, at->node.now() - began);
    }
  });
  const std::string log = content(0);
  EXPECT_EQ(content(1), log);
  std::map<char, std::string> lines;
  for (std::size_t at = 0; at < log.size(); at = log.find('\n', at) + 1)
    lines[log[at]] += log.substr(at, log.find('\n', at) + 1 - at);
  for (const char who : {'a', 'b'}) {
    std::string expected;
    for (int i = 0; i < kWrites; ++i) expected += fmt::format("{} {}\n", who, i);
    EXPECT_EQ(lines[who], expected);
  }
}

// Client a writes at even offsets, b at odd ones, and both at offset 0.
TEST_F(SharedWritingTest, writes_in_place_of_two_clients_all_arrive) {
  run_both([](SharedCluster::Client* at, LockingKernel* kernel, Opened file, char who,
              Outcome* out) -> Task<void> {
    for (int i = 0; i < kWrites; ++i) {
      const runtime::Instant began = at->node.now();
      const u64 offset = i % 10 == 0 ? 0 : static_cast<u64>(2 * i + (who == 'a' ? 0 : 1));
      const Result<void> done = co_await kernel->write(file, offset, std::string(1, who), false).result();
      out->add(done, at->node.now() - began);
    }
  });
  const std::string all = content(0);
  EXPECT_EQ(content(1), all);
  for (std::size_t i = 2; i < 2 * kWrites; ++i)
    if (i / 2 % 10 != 0) ASSERT_EQ(all[i], i % 2 == 0 ? 'a' : 'b') << i;
}

// The cluster does the write of client a, but the answer is lost. Then client b writes at the same place.
TEST_F(SharedWritingTest, a_write_that_was_not_answered_does_not_come_back) {
  const auto write = [](FileSystem* fs, HandleId handle, std::string text, bool* done) -> Task<void> {
    *done = (co_await fs->write(handle, 0, Buffer::copy_of(as_bytes(text))).result()).has_value();
  };
  runtime::Scope on_a(a.node.executor()), on_b(b.node.executor());
  bool by_a = false, by_b = false;
  on_a.spawn(write(a.fs.get(), files[0].handle, "1", &by_a));
  ASSERT_TRUE(cluster.world.run_until([&] { return by_a; }, 1s));
  on_b.spawn(write(b.fs.get(), files[1].handle, "2", &by_b));  // takes the lease of client a
  ASSERT_TRUE(cluster.world.run_until([&] { return by_b; }, 1s));
  by_a = by_b = false;
  a.router->set_give_up_after(500ms);
  cluster.next_answer_after = 5s;
  on_a.spawn(write(a.fs.get(), files[0].handle, "3", &by_a));
  cluster.world.run_for(100ms);
  on_b.spawn(write(b.fs.get(), files[1].handle, "4", &by_b));
  ASSERT_TRUE(cluster.world.run_until([&] { return by_b; }, 300ms));
  ASSERT_FALSE(by_a);
  ASSERT_TRUE(cluster.world.run_until([&] { return by_a; }, 30s));
  EXPECT_EQ(content(0), "4");
  EXPECT_EQ(content(1), "4");
}

// Between two commits another client could truncate the file, which would leave the end of the write alone.
TEST_F(SharedWritingTest, a_long_write_to_a_file_that_others_write_too_is_one_commit) {
  const auto write = [&](SharedCluster::Client& at, std::size_t file, u64 length) {
    ASSERT_TRUE(
        cluster.run(at, at.fs->write(files[file].handle, 0, Buffer::adopt(std::string(length, 'x')))));
  };
  const auto version = [&] { return cluster.run(b, b.fs->get_attributes(files[1].inode.id))->data_version; };
  write(a, 0, 1);
  write(b, 1, 2);  // takes the lease of client a, which then writes without one
  ASSERT_TRUE(cluster.run(b, b.fs->fsync(files[1].handle)));
  const u64 before = version();
  a.chunks->delay = std::chrono::milliseconds(50);
  a.chunks->stores_queue_up = true;  // parts that are stored at the same time share a commit anyway
  write(a, 0, 9_MiB);
  EXPECT_EQ(version(), before + 1);
  EXPECT_EQ(cluster.run(b, b.fs->get_attributes(files[1].inode.id))->size, 9_MiB);
}

TEST_F(SharedWritingTest, what_two_clients_store_through_maps_is_there_after_they_sync) {
  ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(files[0].inode.id, {.size = 8192})));
  run_both([](SharedCluster::Client* at, LockingKernel* kernel, Opened file, char who,
              Outcome* out) -> Task<void> {
    for (int i = 0; i < kWrites; ++i) {
      const runtime::Instant began = at->node.now();
      const std::string page(4096, static_cast<char>('0' + i % 10));
      const Result<void> stored = co_await kernel->store_in_map(file, who == 'a' ? 0 : 4096, page).result();
      EXPECT_TRUE(stored);
      const Result<void> done = co_await kernel->sync_map(file.handle).result();
      out->add(done, at->node.now() - began);
    }
  });
  EXPECT_EQ(content(0), std::string(8192, '9'));
  EXPECT_EQ(content(1), std::string(8192, '9'));
}

class MappedPagesTest : public SharedWritingTest {
 protected:
  static constexpr u64 kPages = 40;
  void SetUp() override {
    SharedWritingTest::SetUp();
    b.chunks->chunks_of = a.chunks.get();
    ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(files[0].inode.id, {.size = kPages * 4096})));
    cluster.world.run_for(5s);
  }
  // Leaves out the first three bytes of each page.
  void map_and_store(LockingKernel& kernel, const Opened& file, u64 from, u64 to, char with = 'm') {
    ASSERT_TRUE(cluster.run(b, b.fs->get_attributes(files[1].inode.id)));  // so nobody has the write lease
    ASSERT_TRUE(
        sim::run(cluster.world, kernel.client.node, kernel.cache.after_lock(file.inode.id, file.handle)));
    for (u64 page = from; page < to; ++page)
      ASSERT_TRUE(
          cluster.run(kernel.client, kernel.store_in_map(file, page * 4096 + 3, std::string(4093, with))));
    cluster.world.run_for(50ms);
    ASSERT_TRUE(kernel.has_dirty_pages()) << "stale ones would be written back without a recall";
  }
  runtime::Duration time_of_write(const std::string& text) {
    const runtime::Instant began = b.node.now();
    EXPECT_TRUE(cluster.run(b, kernels[1].write(files[1], 0, text, false)));
    const runtime::Duration took = b.node.now() - began;
    cluster.world.run_for(3s);
    return took;
  }
};

TEST_F(MappedPagesTest, earlier_stores_of_another_client_do_not_undo_a_write) {
  for (const std::string text : {"one", "two"}) {
    const char with = text == "one" ? 'm' : 'M';
    map_and_store(kernels[0], files[0], 0, kPages, with);
    time_of_write(text);
    EXPECT_EQ(content(0).substr(0, 4), text + with);
    EXPECT_EQ(std::ranges::count(content(1), with), kPages * 4093);
  }
}

// The truncation's own recall starts their writeback.
TEST_F(MappedPagesTest, earlier_stores_of_another_client_do_not_undo_a_truncation) {
  const InodeId inode = files[0].inode.id;
  for (int round = 0; round < 4; ++round) {
    ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(inode, {.size = kPages * 4096})));
    if (round % 2 == 1) {  // then client a writes without the lease
      ASSERT_TRUE(cluster.run(a, a.fs->write(files[0].handle, 0, Buffer::copy_of("a"))));
      ASSERT_TRUE(cluster.run(b, b.fs->write(files[1].handle, 0, Buffer::copy_of("b"))));
    }
    map_and_store(kernels[0], files[0], 0, kPages);
    ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(inode, {.size = 1})));
    cluster.world.run_for(20s);
    EXPECT_EQ(cluster.run(b, b.fs->get_attributes(inode))->size, 1u) << round;
  }
}

TEST_F(MappedPagesTest, the_writebacks_of_two_clients_delay_no_write_of_a_third) {
  SharedCluster::Client& c = cluster.add_client("c");
  a.chunks->chunks_of = c.chunks.get();
  c.chunks->chunks_of = a.chunks.get();
  LockingKernel third(c);
  const Opened file = cluster.run(c, third.open_file(files[0].inode.id, {.write = true})).value();
  for (const char with : {'m', 'M'}) {
    map_and_store(kernels[0], files[0], 1, 20, with);
    map_and_store(third, file, 20, kPages, with);
    EXPECT_LT(time_of_write("one"), 100ms);
    EXPECT_EQ(std::ranges::count(content(0), with), (kPages - 1) * 4093);
  }
}

}  // namespace
}  // namespace claudefs::client::testing
