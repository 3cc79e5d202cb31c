// Goal: scrubbing finds every damaged copy of a node, reports it once, and has it replaced before a read
// finds it. Method: plant damage in a cluster of fakes, and compare the counts with the planted ones.
#include <random>

#include "base/mutant.h"
#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace scrub_test {

using namespace std::chrono_literals;

// Damages a block in one shard of each segment. Returns the number of segments.
std::size_t damage_every_segment(ServiceRig& rig, const StoredChunks& stored, u64 seed) {
  std::mt19937_64 random(seed);
  std::set<SegmentId> segments;
  for (const StoredChunk& chunk : stored.chunks) segments.insert(chunk.ref.hint.segment);
  for (const SegmentId id : segments) {
    const SegmentRecord record = rig.shards.segment(id);
    const std::size_t place = random() % record.nodes.size();
    MemoryShardStore& store = rig.node(record.nodes[place].value).shards;
    const store::ShardKey key = record.key_of(place);
    const std::size_t blocks = (store.shards.at(key).size() + 4095) / 4096;
    store.damaged_blocks[key].insert(static_cast<u32>(random() % blocks));
  }
  return segments.size();
}

TEST(Scrub, FindsAndRepairsWhatNobodyReads) {
  for (const u16 count : {2, 3, 6}) {
    SCOPED_TRACE(count);
    ServiceRig rig(count);
    const std::vector<Buffer> plain = noises(60, 60'000, 1);
    const StoredChunks stored = rig.store(plain);
    rig.world.run_for(20s);
    const std::size_t planted = damage_every_segment(rig, stored, count);
    rig.scrub_now();
    rig.world.run_for(30s);
    const ScrubReply after = rig.scrubbed();
    EXPECT_FALSE(after.running);
    EXPECT_EQ(after.found, planted);
    EXPECT_EQ(after.repaired, planted);
    EXPECT_TRUE(rig.healthy());
    rig.expect_reads(plain, stored);
    rig.scrub_now();
    rig.world.run_for(30s);
    EXPECT_EQ(rig.scrubbed().pass, 2u * count);
    EXPECT_EQ(rig.scrubbed().found, planted) << "a second pass finds nothing";
  }
}

TEST(Scrub, DamageIsRepairedThoughItsReaderReportsNothing) {
  ServiceRig rig(3);
  const StoredChunks stored = rig.store(noises(20, 60'000, 1));
  rig.world.run_for(100s);
  const SegmentRecord record = rig.segment_of(stored);
  rig.node(record.nodes[0].value).shards.damaged.insert(record.key_of(0));
  const ShardRead read{record.key_of(0), 0, 100};
  ASSERT_FALSE(rig.wait(net::call(rig.client, rig.router.address_of(record.nodes[0]), read, 1s)));
  rig.world.run_for(4s);
  EXPECT_NE(rig.segment_of(stored).key_of(0), record.key_of(0));
}

// An interrupted seal leaves such shards behind. Returns true if damage in one does not keep the scrub
// waiting, because the shard is removed.
bool removes_damaged_leftovers() {
  ServiceRig rig(3);
  const StoredChunks stored = rig.store(noises(60, 60'000, 1));
  rig.world.run_for(40s);  // the next sweep, which would remove it, is far away
  const SegmentRecord record = rig.segment_of(stored);
  store::ShardKey former = record.key_of(0);
  MemoryShardStore& store = rig.node(record.nodes[0].value).shards;
  const auto bytes = store.shards.at(former);
  --former.generation;
  store.shards[former] = bytes;
  store.damaged_blocks[former].insert(0);
  rig.scrub_now();
  rig.world.run_for(10s);
  EXPECT_TRUE(store.contains(former)) << "it might be about to come into the table";
  EXPECT_EQ(rig.scrubbed().found, 1u);
  rig.world.run_for(30s);
  return rig.scrubbed().repaired == 1 && !store.contains(former) && rig.healthy();
}
TEST(Scrub, RemovesDamagedShardsThatNothingRefersTo) { EXPECT_TRUE(removes_damaged_leftovers()); }

// The writer may be slow to seal the segment, and in a cluster of one node this shard may be the only copy.
TEST(Scrub, KeepsDamagedShardsOfASegmentThatIsNotSealedYet) {
  ServiceRig rig(1);
  const SegmentsReply granted = rig.wait(rig.router.call(ShardId{0}, GrantSegments{})).value();
  const store::ShardKey key{granted.records.at(0).id, 0, 1};
  MemoryShardStore& store = rig.node(1).shards;
  store.shards[key] = std::string(9000, 'x');
  store.damaged_blocks[key].insert(0);
  rig.scrub_now();
  rig.world.run_for(90s);
  EXPECT_EQ(rig.scrubbed().found, 1u);
  EXPECT_TRUE(store.contains(key));
}

// A store that has failed holds no shard any more.
TEST(Scrub, DamageIsNotRepairedByTheFailureOfItsDisk) {
  ServiceRig rig(1);
  const StoredChunks stored = rig.store(noises(60, 60'000, 1));
  rig.world.run_for(20s);
  const std::size_t planted = damage_every_segment(rig, stored, 1);
  rig.scrub_now();
  rig.world.run_for(10s);
  ASSERT_EQ(rig.scrubbed().found, planted);
  rig.node(1).shards.shards.clear();
  rig.world.run_for(60s);
  EXPECT_EQ(rig.scrubbed().repaired, 0u);
}

// Damage without a good copy stays found and is not repaired.
TEST(Scrub, AClusterOfOneCanOnlySaySo) {
  ServiceRig rig(1);
  const StoredChunks stored = rig.store(noises(60, 60'000, 1));
  rig.world.run_for(20s);
  const std::size_t planted = damage_every_segment(rig, stored, 1);
  for (int pass = 0; pass < 2; ++pass) {
    rig.scrub_now();
    rig.world.run_for(60s);
  }
  EXPECT_EQ(rig.scrubbed().found, planted) << "each is counted once";
  EXPECT_EQ(rig.scrubbed().repaired, 0u);
  EXPECT_FALSE(rig.healthy());
}

// One journal copy of an open segment is damaged. Returns true if the damage is found before the segment is
// sealed, and is then repaired by sealing from the other copy.
bool finds_journal_damage() {
  ServiceRig rig(3);
  rig.world.run_for(10s);
  const std::vector<Buffer> plain = noises(4, 9'000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord record = rig.segment_of(stored);
  if (record.state != SegmentState::open) return false;
  rig.node(record.journals[0].value).journal.damaged.insert(record.id);
  rig.scrub_now();
  rig.world.run_for(500ms);
  const bool found = rig.scrubbed().found == 1 && rig.scrubbed().repaired == 0;
  rig.world.run_for(30s);
  rig.expect_reads(plain, stored);
  return found && rig.scrubbed().repaired == 1 && rig.whole(rig.segment_of(stored));
}
TEST(Scrub, ReadsTheJournalToo) { EXPECT_TRUE(finds_journal_damage()); }

// The owners of other files repair them. Such damage is counted as found once, and as repaired when the file
// is good again.
bool finds_damaged_files() {
  ServiceRig rig(3);
  rig.file_is_damaged[NodeId{2}] = true;
  for (int pass = 0; pass < 2; ++pass) {
    rig.scrub_now();
    rig.world.run_for(10s);
  }
  if (rig.scrubbed().found != 1 || rig.scrubbed().repaired != 0) return false;
  rig.file_is_damaged[NodeId{2}] = false;
  rig.world.run_for(40s);
  return rig.scrubbed().repaired == 1;
}
TEST(Scrub, ReadsTheOtherFilesToo) { EXPECT_TRUE(finds_damaged_files()); }

#ifdef CLAUDEFS_MUTANTS
TEST(Scrub, mutants_are_noticed) {
  ASSERT_TRUE(Mutant::select("data_scrub_skips_logs"));
  EXPECT_FALSE(finds_damaged_files());
  ASSERT_TRUE(Mutant::select("data_scrub_skips_journals"));
  EXPECT_FALSE(finds_journal_damage());
  ASSERT_TRUE(Mutant::select("data_scrub_keeps_leftovers"));
  EXPECT_FALSE(removes_damaged_leftovers());
  Mutant::select("");
}
#endif

TEST(Scrub, ComesRoundByItselfAndSlowly) {
  ServiceRig rig(3, 1, 1h);
  rig.store(noises(400, 60'000, 1));
  rig.world.run_for(9min);
  EXPECT_EQ(rig.scrubbed().pass, 0u);
  ASSERT_TRUE(rig.world.run_until([&] { return rig.scrubbed().running; }, 1min));
  rig.world.run_for(300ms);
  EXPECT_TRUE(rig.scrubbed().running) << "12 MB a node at 16 MiB/s are not read in an instant";
  rig.world.run_for(1min);
  EXPECT_EQ(rig.scrubbed().pass, 3u);
  EXPECT_FALSE(rig.scrubbed().running);
  u64 held = 3 * 1000;  // for the other files
  for (auto& [id, node] : rig.nodes) held += node->shards.used_bytes();
  EXPECT_EQ(rig.scrubbed().verified_bytes, held);
  rig.world.run_for(62min);
  EXPECT_EQ(rig.scrubbed().pass, 6u);
  EXPECT_EQ(rig.scrubbed().found, 0u);
}

}  // namespace scrub_test
}  // namespace claudefs::data
