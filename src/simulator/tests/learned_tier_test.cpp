// Goal: what clients read decides what is on flash. Method: a simulated node with little flash and an object
// store.
#include "base/tests/with_mutant.h"
#include "data/read_trace.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace learned_tier_test {

using namespace std::chrono_literals;
constexpr u64 kFile = 1_MiB;

struct Rig : FileRig {
  explicit Rig(data::TierPace pace)
      : FileRig({.servers = 1, .clients = 0, .shards = 1, .server_bytes = 64_MiB, .tier = pace}) {}
  static std::string name(int number) { return fmt::format("{:03}", number); }
  void write_files(int first, int end) {
    for (int i = first; i < end; ++i) {
      write(name(i), noise_for(name(i), kFile));
      world.run_for(6s);  // what is not uploaded yet cannot be evicted
    }
    world.run_for(30s);
  }
  void read_files(int first, int end, int passes) {
    for (int pass = 0; pass < passes; ++pass) {
      mount(meta::kDefaultVolumeName);
      for (int i = first; i < end; ++i) EXPECT_TRUE(read(name(i)) == noise_for(name(i), kFile));
      world.run_for(10s);
    }
  }
  int evicted(int first, int end) {
    int count = 0;
    for (int i = first; i < end; ++i)
      count += run(files().residence(find(name(i)).value().id, false)).value().only_stored != 0;
    return count;
  }
};

TEST(LearnedTier, a_working_set_outlasts_a_scan_and_new_data_and_another_one_gets_in) {
  Rig rig({.store_after = 5s, .evict_above = 0.4, .evict_to = 0.3});
  rig.write_files(0, 16);
  rig.read_files(0, 4, 3);
  rig.read_files(0, 16, 1);
  rig.write_files(16, 44);
  EXPECT_EQ(rig.evicted(0, 4), 0);
  ASSERT_EQ(rig.evicted(4, 16), 12);
  rig.read_files(4, 9, 3);  // more than the free space, but eviction leaves ten files
  EXPECT_EQ(rig.evicted(0, 9), 0);
  const data::ReadTrace trace = rig.call({}, data::GetReadTrace()).value();
  EXPECT_NEAR(trace.reads.size(), 4 * 3 + 16 + 5 * 3, 6);  // a few files have two segments
}

TEST(LearnedTier, a_burst_of_promotions_evicts_nothing_hotter) {
  Rig rig({.store_after = 5s, .evict_above = 0.4, .evict_to = 0.3});
  rig.write_files(0, 4);
  rig.read_files(0, 4, 5);
  rig.write_files(4, 36);
  ASSERT_EQ(rig.evicted(0, 4), 0);
  int end = 36;
  for (const int before = rig.evicted(4, end); rig.evicted(4, end) == before; ++end)
    rig.write_files(end, end + 1);  // until an eviction has made room
  ASSERT_EQ(rig.evicted(4, 20), 16);
  const int newest = rig.evicted(20, end);
  std::set<SegmentId> cold;
  for (int i = 4; i < 20; ++i) {
    const meta::GetExtents whole{rig.find(Rig::name(i)).value().id, 0, kFile, 1024};
    const meta::GetExtentsReply file = rig.call({}, whole).value();
    for (const meta::Extent& extent : file.extents)
      cold.insert(std::get<meta::ChunkRef>(extent.content).hint.segment);
  }
  data::ReportReads burst;
  for (const SegmentId segment : cold) burst.segments.insert(burst.segments.end(), 2, segment);
  ASSERT_TRUE(rig.call({}, burst));
  rig.world.run_for(1min);
  EXPECT_LT(rig.evicted(4, 20), 16);
  EXPECT_EQ(rig.evicted(0, 4), 0);
  EXPECT_EQ(rig.evicted(20, end), newest);  // two reads earn only free space
}

TEST(LearnedTier, a_cold_directory_is_prefetched) {
  constexpr int kFiles = 32;
  Rig rig({.store_after = 5s, .evict_above = 0.001, .evict_to = 0});
  for (int i = 0; i < kFiles; ++i)
    rig.write(Rig::name(i * 13 % kFiles), noise_for(Rig::name(i * 13 % kFiles), kFile));
  rig.world.run_for(1min);
  ASSERT_EQ(rig.evicted(0, kFiles), kFiles);
  rig.mount(meta::kDefaultVolumeName);
  const client::HandleId listing = rig.run(rig.files().open_directory(rig.root())).value();
  ASSERT_TRUE(rig.run(rig.files().read_directory(listing, 0, true)));
  rig.cluster.store()->set_bandwidth(2 * kFile);
  const runtime::Instant began = rig.world.now();
  for (int i = 0; i < kFiles; ++i) EXPECT_TRUE(rig.read(Rig::name(i)) == noise_for(Rig::name(i), kFile));
  EXPECT_LT((rig.world.now() - began) / 500ms, kFiles / 2);  // simulated time; a file takes 500 ms
}

}  // namespace learned_tier_test
}  // namespace claudefs::simulator
