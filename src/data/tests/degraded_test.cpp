// Goal: a read succeeds while any k good copies of its data exist. A bad copy that it finds is reported and
// soon replaced, and meanwhile the cluster is not reported as healthy. Method: remove, damage and falsify
// copies; nodes go and come back empty; disks fail.
#include "data/tests/service_rig.h"

namespace claudefs::data {
namespace degraded_test {

using namespace std::chrono_literals;
using Rig = ServiceRig;

std::map<store::ShardKey, std::string>& shards_of_holder(Rig& rig, const SegmentRecord& record,
                                                         unsigned index) {
  return rig.node(record.nodes[index].value).shards.shards;
}

TEST(Degraded, AnyKGoodShardsAreEnoughWhateverBefellTheOthers) {
  for (u32 pair = 0; pair < 30; ++pair) {
    Rig rig(6);
    const std::vector<Buffer> plain = noises(12, 90'000, 1);
    const StoredChunks stored = rig.store(plain);
    const SegmentRecord record = rig.segment_of(stored);
    ASSERT_EQ(record.layout, (Layout{4, 2}));
    const unsigned down = pair / 5, lacking = (down + 1 + pair % 5) % 6;
    rig.set_down(record.nodes[down].value, true);
    shards_of_holder(rig, record, lacking).erase(record.key_of(lacking));
    rig.expect_reads(plain, stored);
  }
}

TEST(Degraded, ShardsDamagedInDifferentPlacesGiveTheSegmentTogether) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(14, 120'000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord record = rig.segment_of(stored);
  // Damages blocks in every shard, but never two in the same stripe.
  for (unsigned i = 0; i < 3; ++i)
    for (u32 block = i; block < 120; block += 3 * 4)
      rig.node(record.nodes[i].value).shards.damaged_blocks[record.key_of(i)].insert(block);
  rig.expect_reads(plain, stored);
  rig.world.run_for(30s);
  EXPECT_GT(rig.segment_of(stored).generation, record.generation);
  EXPECT_TRUE(rig.healthy());
  rig.expect_reads(plain, stored);
}

// One holder has bytes that pass its own checksums but are wrong.
TEST(Degraded, LiesAreReadAroundAndReplaced) {
  for (const u16 count : {2, 3, 6}) {
    for (unsigned liar = 0; liar < policy_layout(count).data_shards; ++liar) {
      SCOPED_TRACE(fmt::format("{} nodes, shard {} lies", count, liar));
      Rig rig(count);
      const std::vector<Buffer> plain = noises(16, 60'000, 1);
      const StoredChunks stored = rig.store(plain);
      const SegmentRecord record = rig.segment_of(stored);
      std::string& bytes = shards_of_holder(rig, record, liar).at(record.key_of(liar));
      for (char& byte : bytes) byte = static_cast<char>(byte ^ 1);
      rig.expect_reads(plain, stored);  // some of the chunks cross from one shard to the next
      rig.world.run_for(20s);
      const SegmentRecord after = rig.segment_of(stored);
      EXPECT_GT(after.generation, record.generation);
      EXPECT_TRUE(rig.whole(after));
      const u64 degraded = rig.io->stats().degraded_reads;
      auto fresh = rig.chunk_io();
      for (std::size_t i = 0; i < plain.size(); ++i) {
        const Result<Buffer> back = rig.wait(fresh->read(stored.chunks[i].ref));
        ASSERT_TRUE(back && *back == plain[i]);
      }
      EXPECT_EQ(fresh->stats().degraded_reads, 0u) << degraded;
    }
  }
}

TEST(Degraded, ALyingJournalIsReadAroundAndNotSealed) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(4, 6000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord open = rig.segment_of(stored);
  ASSERT_EQ(open.state, SegmentState::open);
  for (char& byte : rig.node(open.journals[0].value).journal.segments_held.at(open.id).bytes)
    byte = static_cast<char>(byte ^ 1);
  rig.expect_reads(plain, stored);
  rig.world.run_for(20s);
  EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
  rig.expect_reads(plain, stored);
}

TEST(Degraded, AReadWaitsForAHolderThatMayComeBack) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(10, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord record = rig.segment_of(stored);
  shards_of_holder(rig, record, 0).erase(record.key_of(0));
  rig.set_down(record.nodes[1].value, true);
  std::optional<Result<Buffer>> back;
  runtime::Scope scope(rig.env.executor());
  scope.spawn(sim::detail::keep_value(rig.io->read(stored.chunks[0].ref), back));
  rig.world.run_for(10s);
  EXPECT_FALSE(back) << "one good shard of 2+1 is not enough, and no reason to give up";
  rig.set_down(record.nodes[1].value, false);
  rig.world.run_for(10s);
  ASSERT_TRUE(back && *back) << "the holder is back";
  EXPECT_TRUE(**back == plain[0]);
}

TEST(Degraded, ABadCopyThatAReadMeetsIsMadeAnewAtOnce) {
  Rig rig(3);
  rig.world.run_for(30s);
  const std::vector<Buffer> plain = noises(10, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(10s);
  const SegmentRecord record = rig.segment_of(stored);
  shards_of_holder(rig, record, 0).erase(record.key_of(0));
  rig.expect_reads(plain, stored);
  rig.world.run_for(10s);
  EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
  EXPECT_GT(rig.segment_of(stored).generation, record.generation);
}

TEST(Degraded, ANodeThatCameBackEmptyIsNeverCalledHealthy) {
  Rig rig(3);
  const std::vector<Buffer> plain = noises(40, 90'000, 1);
  const StoredChunks stored = rig.store(plain);
  rig.world.run_for(20s);
  ASSERT_TRUE(rig.healthy());
  // The node restarts between two heartbeats, so no other node sees it go.
  rig.node(2).shards.shards.clear();
  rig.node(2).incarnation = 2;
  std::size_t unhealthy = 0;
  for (int step = 0; step < 600; ++step) {
    std::set<SegmentId> segments;
    bool all_there = true;
    for (const StoredChunk& chunk : stored.chunks) segments.insert(chunk.ref.hint.segment);
    for (const SegmentId id : segments) all_there = all_there && rig.whole(rig.shards.segment(id));
    const bool healthy = rig.healthy();
    if (!all_there) EXPECT_FALSE(healthy) << step;
    unhealthy += healthy ? 0 : 1;
    rig.world.run_for(50ms);
  }
  EXPECT_GT(unhealthy, 0u);
  EXPECT_TRUE(rig.healthy());
  rig.expect_reads(plain, stored);
}

// A write is synced before the segment table hears of its references.
TEST(Degraded, WhatWasJustWrittenSurvivesOneLostDiskAfterTheOther) {
  Rig rig(3);
  rig.world.run_for(5s);
  const std::vector<Buffer> plain = noises(40, 90'000, 1);
  const Result<StoredChunks> stored = rig.wait(rig.io->store(plain));
  ASSERT_TRUE(stored);
  for (u16 node = 1; node <= 3; ++node) {
    rig.node(node).shards.shards.clear();
    rig.node(node).incarnation = 2;
    for (int step = 0; step < 600 && !rig.healthy(); ++step) rig.world.run_for(50ms);
    ASSERT_TRUE(rig.healthy()) << node;
    if (node == 1) rig.refer(*stored);
  }
  rig.expect_reads(plain, *stored);
}

TEST(Degraded, WhatIsOnlyInJournalsSurvivesOneLostDiskAfterTheOther) {
  Rig rig(3);
  rig.world.run_for(5s);
  const std::vector<Buffer> plain = noises(2, 9'000, 1);
  const StoredChunks stored = rig.store(plain);
  const std::vector<NodeId> journals = rig.segment_of(stored).journals;
  ASSERT_EQ(journals.size(), 2u);
  for (const NodeId id : journals) {
    FakeNode& node = rig.node(id.value);
    node.journal.segments_held.clear();
    node.shards.shards.clear();
    node.incarnation = 2;
    // Sealing takes long, as on nodes with much to do.
    for (u16 each = 1; each <= 3; ++each) rig.node(each).shards.write_error = Errc::no_space;
    for (int step = 0; step < 1200 && !rig.healthy(); ++step) {
      if (step == 100)
        for (u16 each = 1; each <= 3; ++each) rig.node(each).shards.write_error = {};
      rig.world.run_for(50ms);
    }
    ASSERT_TRUE(rig.healthy()) << id.value;
  }
  rig.expect_reads(plain, stored);
}

TEST(Degraded, ShardsThatEnterTheTableAfterTheirDiskWasLostAreMadeAnew) {
  Rig rig(3);
  rig.world.run_for(1min);
  const StoredChunks stored = rig.store(noises(40, 90'000, 1));
  const SegmentRecord sealed = rig.segment_of(stored);
  ASSERT_TRUE(rig.whole(sealed));
  // The writer's word that the segment is sealed comes only after the node is back, and checked.
  SegmentRecord open = sealed;
  open.state = SegmentState::open;
  put_segment(rig.shards.shard(shard_of(open.id)), open);
  rig.node(2).shards.shards.clear();
  rig.node(2).incarnation = 2;
  rig.world.run_for(4s);
  put_segment(rig.shards.shard(shard_of(sealed.id)), sealed);
  rig.world.run_for(4s);
  EXPECT_TRUE(rig.whole(rig.segment_of(stored)));
}

TEST(Degraded, ANodeIsNotBackBeforeItHasItsMetadata) {
  Rig rig(3);
  const auto healthy_soon = [&] {
    rig.world.run_for(5s);
    return rig.healthy();
  };
  std::vector<NodeId>& lags = rig.shard_services[0]->lags;
  ASSERT_TRUE(healthy_soon());
  lags = {NodeId{2}};
  EXPECT_TRUE(healthy_soon()) << "it was there all the time";
  rig.node(2).incarnation = 2;
  EXPECT_FALSE(healthy_soon());
  lags.clear();
  EXPECT_TRUE(healthy_soon());
}

TEST(Degraded, AHolderThatDoesNotAnswerAtFirstIsAskedAgain) {
  Rig rig(3);
  rig.store(noises(40, 90'000, 1));
  rig.world.run_for(20s);
  ASSERT_TRUE(rig.healthy());
  rig.node(2).incarnation = 2;
  rig.node(2).hung = true;
  rig.world.run_for(20s);
  EXPECT_FALSE(rig.healthy());
  rig.node(2).hung = false;
  rig.world.run_for(20s);
  EXPECT_TRUE(rig.healthy());
}

TEST(Degraded, AJournalWhoseTwinDiedIsSealedAtOnce) {
  Rig rig(3);
  rig.world.run_for(10s);
  const std::vector<Buffer> plain = noises(4, 6000, 1);
  const StoredChunks stored = rig.store(plain);
  const SegmentRecord open = rig.segment_of(stored);
  rig.set_down(open.journals[0].value, true);
  rig.router.rebuild();
  rig.world.run_for(2s);
  const SegmentRecord sealed = rig.segment_of(stored);
  ASSERT_EQ(sealed.state, SegmentState::sealed);
  EXPECT_EQ(std::ranges::count(sealed.nodes, open.journals[0]), 0);
  EXPECT_EQ(sealed.nodes.size(), 2u);
}

TEST(Degraded, AJournalIsNotAvoidedForAnotherNodesFailure) {
  Rig rig(3);
  const SegmentRecord open = rig.segment_of(rig.store(noises(4, 6000, 1)));
  rig.node(open.journals[1].value).down = true;
  SealFromJournal seal;
  seal.segment = open.id;
  seal.generation = seal.data_shards = seal.parity_shards = 1;
  seal.nodes = open.journals;
  Nodes nodes(rig.env, rig.between_servers, rig.router);
  EXPECT_FALSE(rig.wait(nodes.call(open.journals[0], seal, 30s)));
  EXPECT_TRUE(nodes.usable(open.journals[0]));
}

TEST(Degraded, ADiskThatFailsIsTakenOutAndItsDataMadeAnew) {
  // not_found: somebody has removed the directory while the server runs.
  for (const Errc write_error : {Errc::ok, Errc::io_error, Errc::not_found}) {
    const bool reads_fail = write_error == Errc::ok;
    SCOPED_TRACE(name_of(write_error));
    Rig rig(4);
    const std::vector<Buffer> plain = noises(60, 90'000, 1);
    const StoredChunks stored = rig.store(plain);
    rig.world.run_for(20s);
    ASSERT_TRUE(rig.healthy());
    ASSERT_GT(rig.node(1).shards.shards.size(), 0u);
    rig.node(1).shards.fails_reads = reads_fail;
    if (!reads_fail) rig.node(1).shards.write_error = write_error;
    for (u64 n = 0; n < 20 && rig.node(1).disk_fault.empty(); ++n) {
      const std::vector<Buffer> more = noises(12, 90'000, 1000 + n * 100);
      const runtime::Instant began = rig.env.now();
      const StoredChunks stored_more = rig.store(more);
      EXPECT_LT(rig.env.now() - began, 2s);
      if (reads_fail) {
        rig.world.run_for(5s);  // by then the segments are sealed
        rig.expect_reads(more, stored_more);
      }
      rig.node(1).disk_fault = rig.services_of_nodes[0]->disk_fault(store::DeviceClass::data);
    }
    ASSERT_FALSE(rig.node(1).disk_fault.empty());
    EXPECT_FALSE(rig.healthy());
    rig.world.run_for(1min);
    for (const StoredChunk& chunk : stored.chunks) {
      const SegmentRecord record = rig.shards.segment(chunk.ref.hint.segment);
      EXPECT_EQ(std::ranges::count(record.nodes, NodeId{1}), 0);
      EXPECT_EQ(record.layout, (Layout{2, 1}));
    }
    rig.expect_reads(plain, stored);
  }
}

}  // namespace degraded_test
}  // namespace claudefs::data
