// Goal: a version ID stays with its version on another inode, and passes to no other version.
// Method: files are copied with their records, as replication, clones, restores and `cp -a` do.
#include <fcntl.h>

#include "access/s3/detail/conditions.h"
#include "access/s3/detail/records.h"
#include "access/s3/tests/gateway_fixture.h"

namespace claudefs::access::s3 {
namespace {

class S3Versions : public S3Gateway {
 public:
  void SetUp() override {
    S3Gateway::SetUp();
    set_versioning(Versioning::enabled);
    first = call("PUT", "key", {}, "first").headers["x-amz-version-id"];
    record = wire::decode<ObjectRecord>(stored("key")).value();
  }
  Buffer stored(const std::string& name) { return ok(files->get_xattr(stat(name)->id, kRecordXattr)); }
  void attach_record(const std::string& name) {
    ok(files->set_xattr(stat(name)->id, kRecordXattr, wire::encode(record), meta::XattrMode::set));
  }
  void copy_to(const std::string& name, const std::string& content = "first") {
    world.run_for(std::chrono::seconds(1));
    const path::File file = ok(tree->open("data/copy", {}, O_CREAT | O_WRONLY));
    ok(file.write(0, Buffer::copy_of(content)));
    ok(file.close());
    attach_record("copy");
    ok(tree->rename("data/copy", "data/" + name, {}));
  }
  std::string version_of(const std::string& name) { return call("GET", name).headers["x-amz-version-id"]; }
  std::string first;
  ObjectRecord record;
};

TEST_F(S3Versions, AnIdStaysWithACopyThatTakesTheOriginalsPlace) {
  copy_to("key");
  EXPECT_EQ(version_of("key"), first);
  ASSERT_EQ(call("DELETE", "key", {{"tagging", ""}}).status, 204u);
  EXPECT_EQ(stored("key"), wire::encode(record)) << "the original's site still needs all of it";
  call("PUT", "key", {}, "second");
  EXPECT_EQ(call("GET", "key", {{"versionId", first}}).body, "first");
}

TEST_F(S3Versions, AnIdPassesToNoOtherKeyAndNotFromTheHistory) {
  copy_to("other");
  EXPECT_EQ(version_of("other"), "");
  call("PUT", "key", {}, "second");
  copy_to("key", "edited");
  EXPECT_EQ(version_of("key"), "");
  EXPECT_EQ(call("GET", "key", {{"versionId", first}}).body, "first");
  ASSERT_EQ(call("DELETE", "key", {{"versionId", first}}).status, 204u);
  EXPECT_EQ(call("GET", "key", {{"versionId", first}}).status, 404u);
}

TEST_F(S3Versions, AReplicaWithTheOriginalsNumbersHasAnotherEtag) {
  copy_to("key", "fifth");
  record.content.inode = stat("key")->id;
  record.content.data_version = stat("key")->data_version;
  attach_record("key");
  EXPECT_NE(call("GET", "key").headers["ETag"], in_quotes(record.content.etag));
  EXPECT_EQ(version_of("key"), first);
}

TEST_F(S3Versions, ARecordOfAnOlderReleaseCountsOnItsInodeAndAtOtherSites) {
  record.original.reset();
  attach_record("key");
  EXPECT_EQ(version_of("key"), first);
  EXPECT_EQ(call("GET", "key").headers["ETag"], in_quotes(record.content.etag));
  copy_to("key");
  EXPECT_EQ(version_of("key"), "");
  is_volume_paired = true;
  EXPECT_EQ(version_of("key"), first);
}

}  // namespace
}  // namespace claudefs::access::s3
