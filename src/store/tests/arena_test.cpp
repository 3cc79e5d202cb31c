// What arena files add to a raw device: they grow and shrink, share a directory with strip files, and survive
// a full file system and the loss of a file. shard_store_test.cpp and strip_index_test.cpp cover crashes.
#include <algorithm>

#include "base/tests/noise.h"
#include "runtime/scope.h"
#include "sim/run.h"
#include "store/detail/arena_files.h"
#include "store/memory_kv.h"
#include "store/tests/shards_at.h"

namespace claudefs::store::detail {
namespace arena_test {
using namespace std::chrono_literals;
using runtime::Task;
template <class T = void>
using Call = Task<Result<T>>;

// Counts the calls of a disk. From call `full_from` on, those that may need space fail, as in a copy-on-write
// file system, until a large hole is punched.
struct Calls {
  u64 all = 0, opens = 0, flushes = 0;
  u64 full_from = ~u64{0};
  bool is_full() const { return all >= full_from; }
  template <class T>
  Call<T> count(Call<T> call, bool needs_space = false) {
    ++all;
    if (needs_space && is_full()) co_return fail(Errc::no_space, "the file system is full");
    co_return co_await std::move(call).result();
  }
};

class CountedFile final : public runtime::File, public runtime::DirectFile {
 public:
  CountedFile(std::unique_ptr<runtime::File> file, Calls& calls) : file_(std::move(file)), calls_(calls) {}
  Call<std::size_t> read_at(u64 offset, MutableByteSpan into) override {
    return calls_.count(file_->read_at(offset, into));
  }
  Call<> write_at(u64 offset, std::vector<Buffer> pieces) override {
    return calls_.count(file_->write_at(offset, std::move(pieces)), true);
  }
  Call<> flush() override {
    ++calls_.flushes;
    return calls_.count(file_->flush(), true);
  }
  Call<> flush_and_drop_cache() override { return calls_.count(file_->flush_and_drop_cache()); }
  Call<> allocate(u64 size) override { return calls_.count(file_->allocate(size), true); }
  Call<> truncate(u64 size) override { return calls_.count(file_->truncate(size)); }
  Call<u64> size() override { return calls_.count(file_->size()); }
  Call<> go_direct() override { return calls_.count(direct_.go_direct()); }
  Call<> discard(u64 offset, u64 length) override { return direct_.discard(offset, length); }
  Call<> allocate_range(u64 offset, u64 length) override {
    return calls_.count(direct_.allocate_range(offset, length), true);
  }
  Call<> punch_hole(u64 offset, u64 length) override {
    if (length >= 1_MiB) calls_.full_from = ~u64{0};
    return calls_.count(direct_.punch_hole(offset, length));
  }
  Call<bool> is_at_its_path() override { return calls_.count(direct_.is_at_its_path()); }

 private:
  std::unique_ptr<runtime::File> file_;
  runtime::DirectFile& direct_ = dynamic_cast<runtime::DirectFile&>(*file_);
  Calls& calls_;
};

class CountedEnv final : public runtime::Env, private runtime::Disk {
 public:
  explicit CountedEnv(sim::Node& node) : node_(node) {}
  runtime::Executor& executor() override { return node_.executor(); }
  runtime::Random& random() override { return node_.random(); }
  runtime::Offload& offload() override { return node_.offload(); }
  runtime::Network& network() override { return node_.network(); }
  runtime::Disk& disk() override { return *this; }
  Calls calls;

 private:
  Call<std::unique_ptr<runtime::File>> open(std::string path, runtime::OpenMode mode) override {
    ++calls.opens;
    const bool creates = mode == runtime::OpenMode::create || mode == runtime::OpenMode::create_new;
    auto file = co_await calls.count(node_.disk().open(path, mode), creates);
    co_return std::make_unique<CountedFile>(std::move(file), calls);
  }
  Call<> remove(std::string path) override { return calls.count(node_.disk().remove(path)); }
  Call<> rename(std::string from, std::string to) override {
    return calls.count(node_.disk().rename(from, to), true);
  }
  Call<> make_directory(std::string path) override {
    return calls.count(node_.disk().make_directory(path), true);
  }
  Call<std::vector<std::string>> list(std::string path) override {
    return calls.count(node_.disk().list(path));
  }
  Call<> sync_directory(std::string path) override {
    ++calls.flushes;
    return calls.count(node_.disk().sync_directory(path), true);
  }
  Call<runtime::DiskSpace> space(std::string path) override { return calls.count(node_.disk().space(path)); }

  sim::Node& node_;
};

constexpr u32 kStrip = 7 * kUnitBytes - kShardBlock;  // fills its units
constexpr std::string_view kFirstArena = "disk/arenas/0000.arena";

struct Rig {
  explicit Rig(u64 seed = 1) : world(seed) {}
  static ShardKey key_of(u64 n) { return {SegmentId{n}}; }
  static Buffer content_of(u64 n, u32 length = kStrip) { return Buffer::adopt(noise_text(length, n)); }

  template <class T>
  T run(Task<T> task) {
    return *sim::run(world, node, std::move(task));
  }
  void open(Form form = Form::arenas) {
    store.reset();
    store = run(ShardsAt::of("disk", form).open(env, 1_GiB)).value();
  }
  void crash() {
    node.crash();
    store.reset();
    node.restart();
  }
  Call<> write(u64 n, u32 length = kStrip) {
    return store->write(key_of(n), std::vector(1, content_of(n, length)));
  }
  void write_all(u64 first, u64 end) {
    for (u64 n = first; n < end; ++n) ASSERT_TRUE(run(write(n))) << n;
  }
  bool is_intact(u64 n) {
    const Result<Buffer> got = run(store->read(key_of(n), 0, kStrip));
    return got && *got == content_of(n) && run(store->verify(key_of(n)));
  }
  // Exactly these strips are listed, and they are intact.
  void expect_strips(u64 first, u64 end) {
    EXPECT_EQ(store->list().size(), end - first);
    for (u64 n = first; n < end; ++n) EXPECT_TRUE(is_intact(n)) << n;
  }
  void delete_arena() { ASSERT_TRUE(run(node.disk().remove(std::string(kFirstArena)))); }
  void resize(std::string_view path, u64 bytes) {
    const auto file = run(node.disk().open(std::string(path), runtime::OpenMode::create)).value();
    ASSERT_TRUE(run(file->truncate(bytes)) && run(file->flush()));
  }
  std::size_t strip_files() {
    return std::ranges::count_if(node.file_names(),
                                 [](const std::string& name) { return name.starts_with("disk/shards/"); });
  }
  // How far the file system's count is from that of the strips and the spare bytes.
  u64 overhead() {
    const u64 counted = store->used_bytes() + store->directory_stats().spare_bytes;
    return std::max(node.disk_used(), counted) - std::min(node.disk_used(), counted);
  }

  sim::World world;
  sim::Node& node = world.add_node("a");
  CountedEnv env{node};
  std::unique_ptr<ShardStore> store;
};

Task<void> write_stream(Rig* rig, u64 first, u64 count) {
  for (u64 n = first; n < first + count; ++n) EXPECT_TRUE(co_await rig->write(n, 20'000));
}

// With 2+1, a MiB of a stream makes 1.6 strips.
TEST(Arenas, EightStripsInFlightShareTheirFlushes) {
  constexpr u64 kEach = 50;
  const auto per_mib = [](Form form) {
    Rig rig;
    rig.open(form);
    runtime::Scope scope(rig.node.executor());
    for (u64 writer = 0; writer < 8; ++writer) scope.spawn(write_stream(&rig, writer * kEach, kEach));
    rig.world.run_until([&] { return scope.running() == 0; }, 1h);
    EXPECT_EQ(rig.store->directory_stats().flushes, rig.env.calls.flushes);
    const Calls calls = rig.env.calls;
    EXPECT_TRUE(rig.run(rig.store->read(Rig::key_of(7), 0, 1)));
    EXPECT_EQ(rig.env.calls.opens - calls.opens, form == Form::files ? 1u : 0u);
    constexpr double kMib = 8 * kEach / 1.6;
    fmt::print("per MiB: {:.2f} flushes, {:.2f} calls\n", calls.flushes / kMib, calls.all / kMib);
    return std::pair(calls.flushes / kMib, calls.all / kMib);
  };
  EXPECT_GT(per_mib(Form::files).first, 3.0);
  const auto [flushes, calls] = per_mib(Form::arenas);
  EXPECT_LT(flushes, 0.45);
  EXPECT_LT(calls, 5.0);
}

TEST(Arenas, TakeLittleMoreThanTheirStripsAndReturnFreedSpace) {
  Rig rig;
  rig.open();
  EXPECT_EQ(rig.node.disk_used(), 0u);
  rig.write_all(0, 100);
  EXPECT_LE(rig.store->directory_stats().spare_bytes, 4_MiB);
  EXPECT_LT(rig.overhead(), 300_KiB);
  const u64 size = rig.node.file_content(std::string(kFirstArena))->size();
  for (u64 n = 0; n < 50; ++n) ASSERT_TRUE(rig.run(rig.store->remove(rig.key_of(n))));
  rig.world.run_for(3s);
  EXPECT_LT(rig.overhead(), 300_KiB);
  rig.write_all(100, 150);
  EXPECT_EQ(rig.node.file_content(std::string(kFirstArena))->size(), size) << "the holes are not reused";
  rig.crash();
  rig.open();
  rig.world.run_for(3s);
  EXPECT_LT(rig.overhead(), 300_KiB) << "the preallocated space has leaked";
  rig.expect_strips(50, 150);
}

TEST(Arenas, FillASmallDiskAndFreeItAgain) {
  Rig rig;
  rig.node.fill_disk(8_MiB);
  rig.open();
  u64 end = 0;
  Result<void> written;
  while ((written = rig.run(rig.write(end)))) ++end;
  EXPECT_EQ(written.error().code, Errc::no_space);
  EXPECT_GT(rig.store->used_bytes(), 7_MiB + 512_KiB);
  for (u64 n = 0; n < 10; ++n) ASSERT_TRUE(rig.run(rig.store->remove(rig.key_of(n))));
  rig.world.run_for(3s);
  rig.write_all(end, end + 10);
  rig.crash();
  rig.open();
  rig.expect_strips(10, end + 10);
}

Task<void> try_write(Rig* rig, u64 n, std::set<u64>* acknowledged) {
  const Result<void> written = co_await rig->write(n);
  EXPECT_TRUE(written || written.error().code != Errc::io_error) << written.error().to_string();
  if (written) acknowledged->insert(n);
}

TEST(Arenas, NoSpaceAtAnyStepLosesNothingAndADeleteEndsIt) {
  for (const bool has_arena : {false, true})
    for (u64 step = 1; step < 26 && !HasFailure(); ++step) {
      SCOPED_TRACE(step);
      Rig rig(step);
      rig.open();
      if (has_arena) {
        ASSERT_TRUE(rig.run(rig.write(99, 4_MiB - 200_KiB)));  // the arena must grow again soon
      }
      rig.env.calls.full_from = rig.env.calls.all + step;
      std::set<u64> acknowledged;
      runtime::Scope scope(rig.node.executor());
      for (u64 n = 0; n < 8; ++n) scope.spawn(try_write(&rig, n, &acknowledged));
      ASSERT_TRUE(rig.world.run_until([&] { return scope.running() == 0; }, 1min));
      EXPECT_LT(acknowledged.size(), 8u);
      EXPECT_EQ(rig.run(rig.write(8)).error().code, Errc::no_space);
      ASSERT_TRUE(rig.run(rig.store->remove(rig.key_of(99))));
      if (!has_arena) rig.env.calls.full_from = ~u64{0};
      rig.world.run_for(3s);
      EXPECT_EQ(rig.store->list().size(), acknowledged.size());
      rig.write_all(8, 9);
      acknowledged.insert(8);
      rig.crash();
      rig.open();
      EXPECT_EQ(rig.store->list().size(), acknowledged.size());
      for (const u64 n : acknowledged) EXPECT_TRUE(rig.is_intact(n)) << n;
    }
}

TEST(Arenas, AFailedFlushEndsWritingButNotReading) {
  Rig rig;
  rig.open();
  rig.write_all(0, 2);
  rig.node.fail_flushes(1);
  for (u64 n = 2; n < 4; ++n) EXPECT_EQ(rig.run(rig.write(n)).error().code, Errc::io_error);
  rig.expect_strips(0, 2);
}

TEST(Arenas, AFailedFlushOfADeleteIsReported) {
  Rig rig;
  rig.open();
  rig.write_all(0, 2);
  rig.node.fail_flushes(1);
  ASSERT_TRUE(rig.run(rig.store->remove(rig.key_of(0))));
  rig.world.run_for(3s);
  EXPECT_FALSE(rig.store->index_status());
}

TEST(Arenas, ADeletedOrTruncatedFileLosesOnlyItsOwnStrips) {
  const u64 inside_fourth = place_of_unit(3 * units_of_shard(kStrip) + 2) + 5;
  for (const bool is_running : {true, false})
    for (const u64 size : {inside_fourth, kGroupsAt + kPageBytes, u64{0}, ~u64{0}}) {
      SCOPED_TRACE(fmt::format("{} {}", is_running, size));
      Rig rig;
      rig.open();
      rig.write_all(0, 8);
      rig.expect_strips(0, 8);  // now they are open
      if (!is_running) rig.crash();
      size == ~u64{0} ? rig.delete_arena() : rig.resize(kFirstArena, size);
      if (!is_running) rig.open();
      rig.world.run_for(3s);
      const u64 left = size == inside_fourth ? 3 : 0;
      rig.expect_strips(0, left);
      EXPECT_EQ(rig.store->directory_stats().losses, is_running ? 1u : 0u);
      rig.write_all(left, 6);
      rig.expect_strips(0, 6);
      rig.crash();
      rig.open();
      rig.expect_strips(0, 6);
    }
}

TEST(Arenas, AWriteInFlightDoesNotOutliveItsFile) {
  Rig rig;
  rig.open();
  rig.write_all(0, 1);
  sim::FaultOptions slow;
  slow.disk_delay_min = slow.disk_delay_max = 10s;
  rig.node.set_disk_faults(slow);
  std::set<u64> acknowledged;
  runtime::Scope scope(rig.node.executor());
  scope.spawn(try_write(&rig, 1, &acknowledged));
  rig.world.run_for(100ms);
  rig.node.set_disk_faults(std::nullopt);
  rig.delete_arena();
  rig.world.run_for(20s);
  EXPECT_TRUE(acknowledged.empty());
  rig.expect_strips(0, 0);
}

TEST(Arenas, AFileThatTookTheNameIsLeftAlone) {
  Rig rig;
  rig.open();
  rig.write_all(0, 1);
  rig.resize("disk/other", 123);
  ASSERT_TRUE(rig.run(rig.node.disk().rename("disk/other", std::string(kFirstArena))));
  rig.world.run_for(3s);
  EXPECT_EQ(rig.store->index_status().error().code, Errc::io_error);
  EXPECT_EQ(rig.node.file_content(std::string(kFirstArena))->size(), 123u);
}

TEST(Arenas, AFileOfAnotherDirectoryOrNameIsLeftAlone) {
  const std::string first(kFirstArena), second = "disk/arenas/0001.arena";
  Rig rig;
  const auto expect_refusal = [&rig](const DeviceId& device, const std::string& path) {
    rig.crash();
    const auto refused = rig.run(ShardStore::open(rig.env, "disk", 1_GiB, {.device = device}));
    rig.world.run_for(3s);
    ASSERT_FALSE(refused.has_value());
    EXPECT_TRUE(refused.error().text.starts_with(path + " belongs to another")) << refused.error().text;
  };
  rig.open();
  rig.write_all(0, 1);
  expect_refusal(DeviceId{std::byte{9}}, first);
  ASSERT_TRUE(rig.run(rig.node.disk().rename(first, second)));
  ASSERT_TRUE(rig.run(rig.node.disk().sync_directory("disk/arenas")));
  expect_refusal(kDevice, second);
  ASSERT_TRUE(rig.run(rig.node.disk().rename(second, first)));
  rig.open();
  rig.expect_strips(0, 1);
}

TEST(Arenas, AFlippedBitInTheOnlyEntryIsOnlyDamage) {
  for (const u64 byte : {0, 26}) {  // the checksum and the sequence number
    Rig rig;
    rig.open();
    rig.write_all(0, 1);
    rig.crash();
    ASSERT_TRUE(rig.node.flip_bit(std::string(kFirstArena), place_of_entry(0) + byte, 3));
    rig.open();
    rig.expect_strips(0, 0);
  }
}

TEST(Arenas, AMisdirectedTablePageIsOnlyDamage) {
  Rig rig;
  rig.open();
  rig.write_all(0, 40);
  rig.crash();
  {
    const auto file =
        rig.run(rig.node.disk().open(std::string(kFirstArena), runtime::OpenMode::read_write)).value();
    Buffer table = Buffer::zeros(3 * kPageBytes);
    ASSERT_TRUE(
        rig.run(file->read_at(place_of_entry(0), table.mutable_span().subspan(kPageBytes, kPageBytes))));
    ASSERT_TRUE(rig.run(file->write_at(place_of_entry(0), std::vector(1, table))) && rig.run(file->flush()));
  }
  rig.open();
  rig.expect_strips(0, 0);
}

TEST(Arenas, StripsSpreadOverSeveralFiles) {
  Rig rig;
  ASSERT_TRUE(rig.run(rig.node.disk().make_directory("disk/arenas")));
  rig.resize("disk/arenas/0002.arena", place_of_unit(3 * units_of_shard(kStrip)));
  rig.open();
  rig.world.run_for(1s);
  rig.write_all(0, 6);
  rig.crash();
  rig.open();
  rig.expect_strips(0, 6);
  rig.delete_arena();
  rig.world.run_for(3s);
  rig.expect_strips(0, 3);
}

TEST(Arenas, GrowthStopsAtTheEndOfAGroupAndOfAFile) {
  Rig rig;
  ASSERT_TRUE(rig.run(rig.node.disk().make_directory("arenas")));
  const auto file = rig.run(rig.node.disk().open("arenas/0000.arena", runtime::OpenMode::create)).value();
  ASSERT_TRUE(rig.run(dynamic_cast<runtime::DirectFile&>(*file).allocate_range(
      place_of_unit(kUnitsPerArena - 3), kUnitBytes)));
  MemoryKv index;
  ArenaFiles files(rig.node, "arenas", std::make_shared<SharedStrips>(index, kDevice));
  ASSERT_TRUE(rig.run(files.open()));
  EXPECT_EQ(rig.run(files.grow(5)).value(), detail::Run(kUnitsPerArena - 2, 2));
  EXPECT_EQ(rig.run(files.grow(5)).value().start, kUnitsPerArena);
  EXPECT_EQ(files.locate(kUnitsPerArena), std::pair(std::string("arenas/0001.arena"), place_of_unit(0)));
}

TEST(Arenas, StripFilesStayInUseBesideThem) {
  Rig rig;
  rig.open(Form::files);
  rig.write_all(0, 3);
  EXPECT_EQ(rig.node.file_names().size(), 3u);
  rig.node.set_hole_punching(false);
  rig.open();
  rig.write_all(3, 5);
  EXPECT_EQ(rig.strip_files(), 5u);
  rig.node.set_hole_punching(true);
  rig.open();
  rig.write_all(0, 8);
  ASSERT_TRUE(rig.run(rig.store->remove(rig.key_of(0))));
  EXPECT_EQ(rig.strip_files(), 4u);
  rig.open();
  rig.expect_strips(1, 8);
}

TEST(Arenas, OfTwoCopiesOfAStripAnIntactOneStays) {
  const std::string file = "disk/shards/00/" + shard_file_name({Rig::key_of(0), kStrip});
  for (const bool is_file_damaged : {true, false}) {
    Rig rig;
    rig.open(Form::files);
    rig.write_all(0, 1);
    ASSERT_TRUE(rig.run(rig.node.disk().rename(file, "disk/aside")));
    rig.open();
    rig.write_all(0, 1);
    ASSERT_TRUE(rig.run(rig.node.disk().rename("disk/aside", file)));
    ASSERT_TRUE(is_file_damaged ? rig.node.flip_bit(file, 9000, 0)
                                : rig.node.flip_bit(std::string(kFirstArena), place_of_unit(1), 0));
    rig.open();
    rig.world.run_for(3s);
    rig.expect_strips(0, 1);
    EXPECT_EQ(rig.strip_files(), is_file_damaged ? 0u : 1u);
    EXPECT_LT(rig.overhead(), 256_KiB + kStrip);
  }
}

}  // namespace arena_test
}  // namespace claudefs::store::detail
