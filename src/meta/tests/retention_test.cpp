// Goal: periods only grow unless root bypasses governance, and a volume stays while any shard retains
// something.
#include "meta/retention.h"

#include <gtest/gtest.h>

#include "meta/audit_log.h"
#include "meta/level.h"
#include "meta/tests/cluster.h"
#include "meta/timed_write.h"

namespace claudefs::meta::testing {
namespace retention_test {

using namespace std::chrono_literals;
constexpr RetentionMode kGovernance = RetentionMode::governance, kCompliance = RetentionMode::compliance;
const Caller kOwner{7, 7, {}}, kStranger{8, 8, {}};

struct Retained : ::testing::Test {
  Cluster cluster{1, 4, 1};
  Volume volume;
  void SetUp() override {
    ASSERT_TRUE(cluster.call(ShardId{0}, SetLevel{3}));
    cluster.run_for(35s);
    volume = cluster.call(ShardId{0}, CreateVolume{"v"}).value();
    ASSERT_TRUE(cluster.call(volume.root.shard(), SetAttributes{.inode = volume.root, .mode = 0777}));
    ASSERT_EQ(set_policy({.enabled = true}), Errc::ok);
  }
  Errc set_policy(RetentionPolicy policy) {
    const Errc code = code_of(cluster.call(ShardId{0}, SetRetentionPolicy{volume.id, policy}));
    cluster.run_for(1s);
    return code;
  }
  InodeId create(const std::string& name) {
    const Create op{.parent = volume.root, .name = name, .mode = 0666, .caller = kOwner};
    return cluster.call(volume.root.shard(), op).value().inode.id;
  }
  Errc set(InodeId file, RetentionChange change, const Caller& caller = {}) {
    return code_of(cluster.call(
        file.shard(), SetXattr{file, kRetentionXattr, wire::encode(change), XattrMode::set, caller}));
  }
  Retention get(InodeId file) {
    const Buffer value = cluster.call(file.shard(), GetXattr{file, kRetentionXattr}).value().value;
    return wire::decode<RetentionStatus>(value).value().retention;
  }
  Errc unlink(const std::string& name) {
    return code_of(cluster.call(volume.root.shard(), Unlink{volume.root, name}));
  }
  Errc write(InodeId file, u64 offset) {
    TimedWrite op;
    op.inode = file;
    op.extents.push_back({offset, 2, InlineData{Buffer::copy_of("ab")}});
    op.modified = Time{};
    return code_of(cluster.call(file.shard(), op));
  }
};

TEST_F(Retained, governance_yields_only_to_root_who_says_so) {
  const InodeId file = create("f");
  EXPECT_EQ(set(file, {.seconds = 100}, kStranger), Errc::not_permitted);
  ASSERT_EQ(set(file, {.seconds = 100}, kOwner), Errc::ok);
  EXPECT_EQ(set(file, {.seconds = 200}, kOwner), Errc::ok);
  EXPECT_EQ(set(file, {.seconds = 50}), Errc::not_permitted);
  EXPECT_EQ(set(file, {.clear = true, .bypass_governance = true}, kOwner), Errc::not_permitted);
  EXPECT_EQ(unlink("f"), Errc::not_permitted);
  EXPECT_EQ(set(file, {.clear = true, .bypass_governance = true}), Errc::ok);
  EXPECT_EQ(unlink("f"), Errc::ok);
}

TEST_F(Retained, a_release_is_recorded_whatever_names_the_client_states) {
  const InodeId file = create("f");
  ASSERT_EQ(set(file, {.legal_hold = true}), Errc::ok);
  const std::string path = "/\xff\n" + std::string(20'000, '\1');
  ASSERT_EQ(set(file, {.legal_hold = false, .path = path, .volume_name = "other"}), Errc::ok);
  cluster.run_for(2s);
  const auto lines = cluster.call(ShardId{0}, ReadAudit{kAdminLog, 0, 10}).value().lines;
  ASSERT_EQ(lines.size(), 1u);
  EXPECT_TRUE(lines[0].contains(R"("volume_name":"v")"));
  EXPECT_TRUE(lines[0].contains("\"path\":\"/\uFFFD\\n"));
}

TEST_F(Retained, compliance_only_grows) {
  const InodeId file = create("f");
  ASSERT_EQ(set(file, {.mode = kCompliance, .seconds = 100}), Errc::ok);
  EXPECT_EQ(set(file, {.seconds = 50, .bypass_governance = true}), Errc::not_permitted);
  EXPECT_EQ(set(file, {.mode = kGovernance, .seconds = 500, .bypass_governance = true}), Errc::not_permitted);
  EXPECT_EQ(set(file, {.clear = true, .bypass_governance = true}), Errc::not_permitted);
  EXPECT_EQ(set(file, {.immutable = false}), Errc::ok);
  EXPECT_EQ(set(file, {.seconds = 120}), Errc::ok);
  EXPECT_EQ(get(file).mode, kCompliance);
  cluster.run_for(115s);
  EXPECT_EQ(unlink("f"), Errc::not_permitted);
  cluster.run_for(8s);
  EXPECT_EQ(unlink("f"), Errc::ok);
}

TEST_F(Retained, a_hold_outlasts_the_period_and_keeps_the_volume) {
  const InodeId file = create("f");
  ASSERT_EQ(set(file, {.seconds = 5, .legal_hold = true}, kOwner), Errc::ok);
  cluster.run_for(10s);
  EXPECT_EQ(get(file), Retention{.legal_hold = true});
  EXPECT_EQ(unlink("f"), Errc::not_permitted);
  EXPECT_EQ(set_policy({}), Errc::not_permitted);
  EXPECT_EQ(code_of(cluster.call(ShardId{0}, DeleteVolume{"v", true})), Errc::not_permitted);
  EXPECT_EQ(set(file, {.legal_hold = false}, kOwner), Errc::not_permitted);
  ASSERT_EQ(set(file, {.legal_hold = false}), Errc::ok);
  EXPECT_EQ(set_policy({}), Errc::ok);
  EXPECT_EQ(set(file, {.legal_hold = true}), Errc::not_permitted);
  EXPECT_TRUE(cluster.call(ShardId{0}, DeleteVolume{"v", true}));
  EXPECT_EQ(set_policy({.enabled = true}), Errc::not_found);
}

TEST_F(Retained, impossible_periods_and_policies_are_refused) {
  const InodeId file = create("f");
  ASSERT_EQ(set_policy({.enabled = true, .max_seconds = 100}), Errc::ok);
  for (const RetentionChange& change : {RetentionChange{.seconds = 101},
                                        {.seconds = ~u64{0}},
                                        {.until = -1},
                                        {.until = INT64_MAX},
                                        {.mode = RetentionMode{3}, .seconds = 1}})
    EXPECT_EQ(set(file, change), Errc::invalid_argument);
  EXPECT_EQ(set(volume.root, {.seconds = 1}), Errc::is_directory);
  EXPECT_EQ(set(file, {.seconds = 1, .if_data_version = 9}), Errc::exists);
  EXPECT_EQ(set_policy({true, kCompliance, 101, 1, 100}), Errc::invalid_argument);
  EXPECT_EQ(set_policy({true, kCompliance, 0}), Errc::invalid_argument);
  EXPECT_EQ(unlink("f"), Errc::ok);
}

TEST_F(Retained, the_default_takes_new_files_once_they_rest) {
  const InodeId older = create("older");
  ASSERT_EQ(set_policy({true, kGovernance, 1000, 10}), Errc::ok);
  const InodeId growing = create("growing"), part = create("part"), strict = create("strict");
  ASSERT_TRUE(cluster.call(part.shard(), SetXattr{part, kTransientXattr}));
  ASSERT_EQ(set(strict, {.mode = kCompliance, .seconds = 30}), Errc::ok);
  const Retention own = get(strict);
  for (u64 n = 0; n < 5; ++n) {
    cluster.run_for(5s);
    ASSERT_EQ(write(growing, n), Errc::ok);
  }
  EXPECT_EQ(get(strict), own);
  cluster.run_for(30s);
  EXPECT_EQ(write(growing, 0), Errc::not_permitted);
  EXPECT_EQ(get(growing).mode, kGovernance);
  EXPECT_EQ(get(strict).mode, kGovernance);
  EXPECT_EQ(get(older), Retention{});
  EXPECT_EQ(get(part), Retention{});
}

TEST_F(Retained, an_append_only_file_takes_bytes_only_at_its_end) {
  const InodeId file = create("f");
  EXPECT_EQ(set(file, {.append_only = true}, kOwner), Errc::not_permitted);
  ASSERT_EQ(set(file, {.append_only = true}), Errc::ok);
  EXPECT_EQ(write(file, 0), Errc::ok);
  EXPECT_EQ(write(file, 1), Errc::not_permitted);
  EXPECT_EQ(write(file, 2), Errc::ok);
  TimedWrite hole;
  hole.inode = file;
  hole.punch.push_back({0, 1});
  EXPECT_EQ(code_of(cluster.call(file.shard(), hole)), Errc::not_permitted);
}

TEST_F(Retained, a_movable_version_keeps_its_last_name) {
  const InodeId file = create("key");
  const Link archive{file, volume.root, "history"};
  ASSERT_EQ(set(file, {.seconds = 100}), Errc::ok);
  EXPECT_EQ(code_of(cluster.call(file.shard(), archive)), Errc::not_permitted);
  EXPECT_EQ(set(file, {.movable = true}, kOwner), Errc::not_permitted);
  ASSERT_EQ(set(file, {.movable = true}), Errc::ok);
  ASSERT_TRUE(cluster.call(file.shard(), archive));
  EXPECT_EQ(unlink("key"), Errc::ok);
  EXPECT_EQ(unlink("history"), Errc::not_permitted);
  EXPECT_EQ(write(file, 0), Errc::not_permitted);
}

TEST_F(Retained, servers_still_rewrite_the_content_in_the_background) {
  const InodeId file = create("f");
  ASSERT_EQ(write(file, 0), Errc::ok);
  ASSERT_EQ(set(file, {.seconds = 100}), Errc::ok);
  CommitWrite same;
  same.inode = file;
  same.keep_data_version = true;
  same.extents.push_back({0, 2, InlineData{Buffer::copy_of("ab")}});
  EXPECT_EQ(code_of(cluster.call(file.shard(), same)), Errc::not_permitted);
  EXPECT_EQ(cluster.call(file.shard(), RewriteContents{{same}}).value().done, std::vector{file});
}

TEST(RetentionLevel, nothing_is_stored_before_the_upgrade_is_finished) {
  Cluster cluster{1, 2, 1};
  ASSERT_TRUE(cluster.call(ShardId{0}, SetLevel{2}));
  cluster.run_for(5s);
  const SetXattr immutable{kRootInode, kRetentionXattr, wire::encode(RetentionChange{.immutable = true})};
  EXPECT_EQ(code_of(cluster.call(ShardId{0}, immutable)), Errc::unsupported);
  EXPECT_EQ(code_of(cluster.call(ShardId{0}, SetRetentionPolicy{kDefaultVolume, {true}})), Errc::unsupported);
}

}  // namespace retention_test
}  // namespace claudefs::meta::testing
