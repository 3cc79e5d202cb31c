// Goal: shard 0 retries a schedule soon, and forgets deleted volumes. Method: a simulated node.
#include "meta/history/commands.h"
#include "meta/snapshots.h"
#include "simulator/tests/file_rig.h"

namespace claudefs::simulator {
namespace snapshot_catalog_test {

using namespace std::chrono_literals;

auto summary(FileRig& rig) { return rig.call({}, meta::SummarizeSnapshots()).value().rows; }

// Seconds until the first snapshot of a schedule whose first attempts fail.
i64 time_to_snapshot(u64 failures) {
  FileRig rig({.servers = 1, .clients = 0, .shards = 2});
  // A shard refuses ids that it has seen.
  const meta::SnapshotRef seen{meta::kDefaultVolume, meta::SnapshotId{failures}};
  EXPECT_TRUE(rig.call(ShardId{1}, meta::FreezeVolume{seen}));
  rig.world.run_for(10s);
  EXPECT_TRUE(rig.call({}, meta::SetSchedule{meta::kDefaultVolume, {{86400, 1}}}));
  i64 seconds = 0;
  for (; seconds < 600 && summary(rig).at(0).last_taken == meta::Time{}; ++seconds) rig.world.run_for(1s);
  return seconds;
}

TEST(SnapshotCatalog, a_failed_schedule_is_retried_with_backoff) {
  EXPECT_LT(time_to_snapshot(1), 15);
  EXPECT_NEAR(time_to_snapshot(7), 210, 30);
}

TEST(SnapshotCatalog, a_deleted_volume_is_forgotten_once_no_clone_has_its_key) {
  FileRig rig({.servers = 1, .clients = 0, .shards = 2});
  const auto call = [&](auto op) {
    auto reply = rig.call({}, op).value();
    rig.world.run_for(30s);
    return reply;
  };
  const VolumeId plain = rig.run(rig.files().create_volume("plain", {})).value().id;
  call(meta::SetSchedule{plain, {{3600, 2}}});
  ASSERT_NE(summary(rig).at(0).count, 0u);
  call(meta::DeleteVolume{"plain", true});
  EXPECT_TRUE(summary(rig).empty());

  const VolumeId source =
      rig.run(rig.files().create_volume("source", {.dedupe = meta::Dedupe::volume})).value().id;
  call(meta::OpenSession{"test", false, source});  // the first session creates the key
  call(meta::CreateClone{call(meta::CreateSnapshot{.volume = source, .name = "s"}).ref, "clone"});
  call(meta::DeleteVolume{"source", true});
  const auto rows = summary(rig);
  ASSERT_EQ(rows.size(), 2u);
  EXPECT_EQ(rows[1].volume, source);
  EXPECT_EQ(rows[1].key_origin, rows[0].key_origin);
  EXPECT_TRUE(rows[1].last_taken == meta::Time{});  // its catalog row is gone
  call(meta::DeleteVolume{"clone", true});
  EXPECT_TRUE(summary(rig).empty());
}

}  // namespace snapshot_catalog_test
}  // namespace claudefs::simulator
