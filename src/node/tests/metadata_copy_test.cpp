// Goal: what the object store has of the metadata opens only as what it is, and stays readable for later
// releases. Whole clusters that come back are in the simulator (simulator/lost_cluster.h).
#include "node/metadata_copy.h"

#include <gtest/gtest.h>

#include "data/backup.h"
#include "meta/required_content.h"
#include "node/backup_guard.h"
#include "node/metadata_copier.h"
#include "node/tests/objects.h"
#include "sim/run.h"
#include "wire/tests/golden.h"

namespace claudefs::node {
namespace metadata_copy_test {

const CopyObject kOne{7, ShardId{3}, 1};

struct Copies {
  sim::World world{1};
  sim::Node& env = world.add_node("host");
  testing::Objects store;

  CopyStore opened(std::string secret = "secret") {
    return {env, store, net::ClusterId(), std::move(secret)};
  }
  void put(CopyObject which, Buffer plain) {
    EXPECT_TRUE(sim::run(world, env, opened().put(which, {std::move(plain)}))->has_value());
  }
  Result<std::vector<Buffer>> get(CopyObject which, std::string secret = "secret") {
    const CopyStore copies = opened(std::move(secret));
    return *sim::run(world, env, copies.get(which));
  }
};

TEST(MetadataCopy, OpensOnlyAsWhatItIs) {
  Copies copies;
  const std::string name = name_of(net::ClusterId(), kOne);
  for (const std::string& text : {std::string(), std::string("short"), std::string(100'000, 'x')}) {
    const Buffer plain = Buffer::copy_of(text);
    copies.put(kOne, plain);
    EXPECT_EQ(*copies.get(kOne), std::vector<Buffer>{plain});
    EXPECT_EQ(copies.get(kOne, "other").error().code, Errc::access_denied);
    const CopyObject other{7, ShardId{3}, 2};
    copies.store.all[name_of(net::ClusterId(), other)] = copies.store.all[name];
    EXPECT_EQ(copies.get(other).error().code, Errc::corrupt);
    Buffer damaged = Buffer::copy_of(copies.store.all[name].span());
    damaged.data()[damaged.size() / 2] ^= std::byte{1};
    copies.store.all[name] = damaged;
    EXPECT_EQ(copies.get(kOne).error().code, Errc::access_denied);
  }
  copies.put(kOne, Buffer::copy_of(std::string(100'000, 'x')));
  EXPECT_LT(copies.store.all[name].size(), 1000u);
}

TEST(MetadataCopy, ObjectsHaveTheNamesOfTheirPage) {
  net::ClusterId cluster{};
  cluster[0] = std::byte{0xab};
  EXPECT_EQ(newest_copy_name(cluster), "ab000000000000000000000000000000/newest-metadata");
  EXPECT_EQ(name_of(cluster, backup_list(2)), "ab000000000000000000000000000000/newest-metadata-2");
  EXPECT_EQ(name_of(cluster, {7, ShardId{3}, 1}),
            "ab000000000000000000000000000000/metadata/0000000000000007/0003-0001");
  EXPECT_EQ(name_of(cluster, description_of(7)),
            "ab000000000000000000000000000000/metadata/0000000000000007/ffff-0000");
}

TEST(Golden, CopiesOfMetadata) {
  wire::GoldenLines lines("metadata_copies.txt");
  lines.check<MetadataCopy>("MetadataCopy");
  lines.check<CopiesRecord>("CopiesRecord");
  lines.check<SmallPart>("SmallPart");
  lines.check<meta::ChangedRows>("ChangedRows");
  lines.check_with_reply<BeginShardCopy>("BeginShardCopy");
  lines.check_with_reply<AskShardCopy>("AskShardCopy");
  lines.check_with_reply<AskCopiedContent>("AskCopiedContent");
  lines.check_with_reply<ReportShardCopies>("ReportShardCopies");
  lines.check<meta::AbandonBackup>("AbandonBackup");
  lines.check_with_reply<meta::ClaimBackupNumber>("ClaimBackupNumber");
  lines.check<meta::RequireChunks>("RequireChunks");
  lines.check<meta::ContentScan>("ContentScan");
  lines.check<meta::ContinueContentScan>("ContinueContentScan");
  lines.check_with_reply<meta::ListRequiredChunks>("ListRequiredChunks");
  lines.check_with_reply<AskCopies>("AskCopies");
  lines.check_with_reply<VerifyBackup>("VerifyBackup");
  lines.check_with_reply<data::AskBackupContent>("AskBackupContent");
  lines.check_with_reply<data::ConfirmStoreOwner>("ConfirmStoreOwner");
}

}  // namespace metadata_copy_test
}  // namespace claudefs::node
