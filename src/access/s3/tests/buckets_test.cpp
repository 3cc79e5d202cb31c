// Goal: a bucket stays with its own directory, and removes none that another bucket or site may need.
#include "access/s3/tests/gateway_fixture.h"

namespace claudefs::access::s3 {
namespace {

using S3Buckets = S3Gateway;

TEST_F(S3Buckets, APlainBucketServesTheDirectoryThatTakesItsPath) {
  replace_bucket_directory();
  EXPECT_EQ(call("PUT", "key").status, 200u);
  EXPECT_TRUE(stat("key"));
  ASSERT_EQ(call("DELETE", "", {{"publicAccessBlock", ""}}).status, 204u);
  EXPECT_EQ(call("GET", "key").status, 200u) << "it is bound to the new directory now";
}

TEST_F(S3Buckets, ABucketWithObjectLockMustBeAddedAgainForAnotherDirectory) {
  set_versioning(Versioning::enabled);
  ok(catalog->update_bucket("data", [](Bucket& bucket) { bucket.object_lock = true; }));
  replace_bucket_directory();
  for (const char* method : {"GET", "DELETE"}) EXPECT_EQ(call(method, "").status, 404u);
  EXPECT_EQ(call("PUT", "key").status, 404u);
  ok(catalog->remove_bucket("data"));
  add_bucket("data", "data");
  EXPECT_EQ(call("GET", "").status, 200u);
  EXPECT_EQ(ok(catalog->find_bucket("data"))->versioning, Versioning::enabled);
}

TEST_F(S3Buckets, ARecordOfAnOlderReleaseIsBoundSoonAfterTheStart) {
  ok(catalog->update_bucket("data", [](Bucket& bucket) {
    bucket.directory.reset();
    bucket.object_lock = true;
  }));
  EXPECT_EQ(call("GET", "").status, 200u);
  world.run_for(std::chrono::seconds(70));
  replace_bucket_directory();
  EXPECT_EQ(call("GET", "").status, 404u);
}

TEST_F(S3Buckets, TheDirectoryOfANestedBucketStays) {
  ok(catalog->update_bucket("data", [](Bucket& bucket) { bucket.owns_directory = true; }));
  call("PUT", "inner/key");
  add_bucket("inner", "data/inner");
  ASSERT_EQ(call("DELETE", "inner/key").status, 204u);
  EXPECT_TRUE(stat("inner"));
  ASSERT_EQ(call("DELETE", "").status, 204u);
  EXPECT_TRUE(stat("inner"));
}

TEST_F(S3Buckets, ADeleteThroughALinkKeepsANestedBucket) {
  call("PUT", "year/inner/key");
  add_bucket("inner", "data/year/inner");
  ok(tree->make_symlink("year", "data/latest", {}));
  ASSERT_EQ(call("DELETE", "latest/inner/key").status, 204u);
  EXPECT_TRUE(stat("year/inner"));
  call("DELETE", "latest", {}, "", {{"if-match", "\"00\""}});
  EXPECT_TRUE(stat("latest")) << "it is no object, so no condition holds";
}

TEST_F(S3Buckets, CreateBucketAdoptsNoDirectoryThatItsUserCouldNotMake) {
  ok(tree->set_attributes("data", {.uid = 1001}));
  ASSERT_EQ(call("DELETE", "").status, 204u);
  const AccessKey alice =
      ok(catalog->add_key({.caller = {1001, 1001, {}}, .new_buckets = {"default", VolumeId{1}, ""}}));
  ok(files->set_attributes(meta::kRootInode, {.mode = 0755}));
  EXPECT_EQ(call_as(alice, "PUT", "").status, 409u);
  ok(files->set_attributes(meta::kRootInode, {.mode = 01777}));
  EXPECT_EQ(call_as(alice, "PUT", "").status, 200u);
}

TEST_F(S3Buckets, AKeyGetsNoAccessToAnotherUsersBucketOfTheSameName) {
  const Place home{"default", VolumeId{1}, ""};
  const AccessKey reader = ok(catalog->add_key({.buckets = {"data"}}));
  key = ok(catalog->add_key({.new_buckets = home}));
  ASSERT_EQ(call("DELETE", "").status, 204u);
  ASSERT_EQ(call("PUT", "").status, 200u);
  EXPECT_EQ(call_as(reader, "GET", "").status, 200u);

  const AccessKey alice =
      ok(catalog->add_key({.caller = {1001, 1001, {}}, .buckets = {"data"}, .new_buckets = home}));
  ok(files->set_attributes(meta::kRootInode, {.mode = 01777}));
  ASSERT_EQ(call("DELETE", "").status, 204u);
  ASSERT_EQ(call_as(alice, "PUT", "").status, 200u);
  EXPECT_EQ(call_as(alice, "GET", "").status, 200u);
  EXPECT_EQ(call_as(reader, "GET", "").status, 403u);
}

TEST_F(S3Buckets, APairedVolumeLosesNoDirectory) {
  is_volume_paired = true;
  key = ok(catalog->add_key({.new_buckets = {"default", VolumeId{1}, ""}}));
  ASSERT_EQ(call("DELETE", "").status, 204u);
  for (int round = 0; round < 2; ++round) {
    ASSERT_EQ(call("PUT", "").status, 200u);
    call("PUT", "a/b/key");
    call("POST", "upload", {{"uploads", ""}});
    call("DELETE", "a/b/key");
    EXPECT_EQ(listed(key) + listed(key, {{"delimiter", "/"}}), "");
    ASSERT_EQ(call("DELETE", "").status, 204u);
    EXPECT_TRUE(stat("a/b") && stat(".claudefs-s3/uploads"));
    EXPECT_FALSE(meta::is_protected(stat(".claudefs-s3").value()));
  }
  ok(tree->make_directory("data/from a mount", {}));
  EXPECT_EQ(call("PUT", "").status, 409u);
}

TEST_F(S3Buckets, ADeleteCanDependOnSizeAndTime) {
  call("PUT", "key", {}, "abc");
  const auto remove = [this](http::Fields conditions) {
    return call("DELETE", "key", {}, "", std::move(conditions)).status;
  };
  const char* const time = "x-amz-if-match-last-modified-time";
  const i64 modified = stat("key")->modified.seconds;
  EXPECT_EQ(remove({{"x-amz-if-match-size", "2"}}), 412u);
  EXPECT_EQ(remove({{time, http_date(modified + 1)}}), 412u);
  EXPECT_EQ(remove({{time, "yesterday"}}), 400u);
  EXPECT_TRUE(
      call("POST", "", {{"delete", ""}}, "<Delete><Object><Key>key</Key><Size>4</Size></Object></Delete>")
          .body.contains("PreconditionFailed"));
  ASSERT_TRUE(stat("key"));
  EXPECT_EQ(remove({{"x-amz-if-match-size", "3"}, {time, http_date(modified)}}), 204u);
  EXPECT_FALSE(stat("key"));
}

}  // namespace
}  // namespace claudefs::access::s3
