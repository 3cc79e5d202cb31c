// Goal: lifecycle rules remove what is due and nothing else, and cost nothing before that.
// Method: the clock of a cluster in memory jumps by days.
#include "access/s3/detail/lifecycle.h"

#include <fcntl.h>

#include "access/s3/tests/gateway_fixture.h"
#include "client/retention.h"
#include "meta/renamed_at.h"

namespace claudefs::access::s3 {
namespace {

std::string lifecycle_document(std::string_view rule) {
  return fmt::format(
      "<LifecycleConfiguration><Rule><Status>Enabled</Status>{}</Rule></LifecycleConfiguration>", rule);
}
constexpr const char* kAllAfterOneDay = "<Filter/><Expiration><Days>1</Days></Expiration>";

class S3Lifecycle : public S3Gateway {
 public:
  void set_rule(std::string_view rule) {
    const Answer answer = call("PUT", "", {{"lifecycle", ""}}, lifecycle_document(rule));
    ASSERT_EQ(answer.status, 200u) << answer.body;
  }
  // Returns how many requests the sweep sent.
  int sweep_after(int days) {
    node.jump_clock(std::chrono::days(days));
    Context context(node, *catalog, *this);
    const runtime::Event stopping(node.executor());
    const Bucket bucket = ok(catalog->find_bucket("data")).value();
    cluster.router.calls.clear();
    ok(apply_lifecycle(context, bucket, stopping));
    failures = context.expiry_failures;
    return static_cast<int>(cluster.router.calls.size());
  }
  u64 failures = 0;
};

TEST_F(S3Lifecycle, ExpiresOnlyWhatItSelectsAndIsIdleUntilThen) {
  set_rule(
      "<Filter><And><Prefix>logs/</Prefix><ObjectSizeGreaterThan>1</ObjectSizeGreaterThan></And></Filter>"
      "<Expiration><Days>10</Days></Expiration>");
  EXPECT_TRUE(call("PUT", "logs/a/old", {}, "xx").headers.contains("x-amz-expiration"));
  EXPECT_FALSE(call("PUT", "logs/small", {}, "x").headers.contains("x-amz-expiration"));
  call("PUT", "other", {}, "xx");
  EXPECT_GT(sweep_after(0), 0);
  EXPECT_EQ(sweep_after(9), 0);
  call("PUT", "logs/extracted", {}, "xx");
  ok(tree->set_attributes("data/logs/extracted", {.modified = meta::Time{1, 0}}));
  ok(tree->make_symlink("..", "data/logs/link", {}));
  sweep_after(2);
  EXPECT_EQ(listed(key), "logs/extracted logs/small other");
  EXPECT_FALSE(stat("logs/a"));
  sweep_after(9);
  EXPECT_EQ(listed(key), "logs/small other");
}

TEST_F(S3Lifecycle, ContentAgesFromWhenItGotItsKey) {
  ok(cluster.router.call_raw(ShardId{0}, meta::SetLevel::kKind, {},
                             wire::encode(meta::SetLevel{meta::kRenamedAtLevel})));
  for (const char* name : {"tmp/old", "tmp/busy/old", "tmp/written", "file", "tree/a/key", "tmp2/key"})
    call("PUT", name);
  node.jump_clock(std::chrono::days(20));
  const path::File file = ok(tree->open("data/tmp/written", {}, O_WRONLY));
  ok(file.write(0, Buffer::copy_of("new")));
  ok(file.close());
  ok(tree->set_attributes("data/tmp/written", {.modified = meta::Time{1, 0}}));  // as cp -p does
  ok(tree->rename("data/file", "data/tmp/file", {}));
  ok(tree->rename("data/tree", "data/tmp/tree", {}));
  ok(tree->rename("data/tmp2", "data/tmp3", {}));
  for (const char* name : {"tmp/busy/new", "tmp/tree/new"}) call("PUT", name);
  set_rule("<Filter><Prefix>tmp</Prefix></Filter><Expiration><Days>7</Days></Expiration>");
  sweep_after(0);
  EXPECT_EQ(listed(key), "tmp/busy/new tmp/file tmp/tree/a/key tmp/tree/new tmp/written tmp3/key");
  EXPECT_EQ(call("GET", "tmp/tree/a/key").headers["x-amz-expiration"],
            call("GET", "tmp/file").headers["x-amz-expiration"]);
  sweep_after(8);
  EXPECT_EQ(listed(key), "");
}

TEST_F(S3Lifecycle, OnlyHidesTheDirectoriesOfMounts) {
  ok(tree->make_directories("data/logs/service", {}));
  for (const char* name : {"logs/service/key", "logs/service/implied/key"}) call("PUT", name);
  set_rule(kAllAfterOneDay);
  sweep_after(2);
  EXPECT_EQ(listed(key) + listed(key, {{"delimiter", "/"}}), "");
  EXPECT_TRUE(stat("logs/service"));
  EXPECT_FALSE(stat("logs/service/implied"));
}

TEST_F(S3Lifecycle, ReportsADirectoryThatItsAuthorCannotRead) {
  call("PUT", "private/key");
  chmod("private", 0700);
  ok(tree->set_attributes("data", {.uid = 1001}));
  key = add_user(1001);
  set_rule(kAllAfterOneDay);
  sweep_after(2);
  EXPECT_EQ(failures, 1u);
}

TEST_F(S3Lifecycle, RepliesWithTheTransitionSizeThatWasSet) {
  const std::string header = "x-amz-transition-default-minimum-object-size";
  set_rule(kAllAfterOneDay);
  EXPECT_EQ(call("GET", "", {{"lifecycle", ""}}).headers[header], "all_storage_classes_128K");
  const std::string varies = "varies_by_storage_class";
  EXPECT_EQ(call("PUT", "", {{"lifecycle", ""}}, lifecycle_document(kAllAfterOneDay), {{header, varies}})
                .headers[header],
            varies);
  EXPECT_EQ(call("GET", "", {{"lifecycle", ""}}).headers[header], varies);
}

TEST_F(S3Lifecycle, TheGatewayAppliesRulesSoonAfterItStarts) {
  set_rule("<Filter><Tag><Key>a</Key><Value>b</Value></Tag></Filter><Expiration><Days>1</Days></Expiration>");
  call("PUT", "tagged", {}, "", {{"x-amz-tagging", "a=b&c=d"}});
  call("PUT", "other", {}, "", {{"x-amz-tagging", "a=c"}});
  node.jump_clock(std::chrono::days(2));
  world.run_for(std::chrono::seconds(70));
  EXPECT_EQ(listed(key), "other");
}

TEST_F(S3Lifecycle, AVersionAgesFromWhenItWasSuperseded) {
  set_versioning(Versioning::enabled);
  set_rule(
      "<Filter/><NoncurrentVersionExpiration><NoncurrentDays>5</NoncurrentDays>"
      "<NewerNoncurrentVersions>1</NewerNoncurrentVersions></NoncurrentVersionExpiration>");
  const http::Fields first{{"versionId", call("PUT", "key").headers["x-amz-version-id"]}};
  sweep_after(100);
  for (const char* body : {"second", "third"}) call("PUT", "key", {}, body);
  sweep_after(4);
  EXPECT_EQ(call("GET", "key", first).status, 200u);
  sweep_after(2);
  EXPECT_EQ(call("GET", "key", first).status, 404u);
  sweep_after(100);
  EXPECT_EQ(listed(key, {{"versions", ""}}), "key key");
  EXPECT_EQ(call("GET", "key").body, "third");
}

TEST_F(S3Lifecycle, AVersionedKeyVanishesInSteps) {
  set_versioning(Versioning::enabled);
  set_rule(std::string(kAllAfterOneDay) +
           "<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays></NoncurrentVersionExpiration>"
           "<AbortIncompleteMultipartUpload><DaysAfterInitiation>3</DaysAfterInitiation></"
           "AbortIncompleteMultipartUpload>");
  call("PUT", "a/key");
  call("POST", "upload", {{"uploads", ""}});
  sweep_after(2);
  EXPECT_EQ(listed(key) + "|" + listed(key, {{"versions", ""}}), "|a/key a/key");
  EXPECT_EQ(stat(".claudefs-s3/uploads")->size, 1u);
  sweep_after(4);
  EXPECT_EQ(call("DELETE", "").status, 204u);
}

TEST_F(S3Lifecycle, KeepsWhatIsRetained) {
  ok(cluster.router.call(ShardId{0}, meta::SetRetentionPolicy{VolumeId{1}, {.enabled = true}}));
  set_versioning(Versioning::enabled);
  set_rule(std::string(kAllAfterOneDay) +
           "<NoncurrentVersionExpiration><NoncurrentDays>1</NoncurrentDays></NoncurrentVersionExpiration>");
  for (const char* name : {"current", "old"}) {
    call("PUT", name);
    ok(client::set_retention(*files, stat(name)->id, {.seconds = 86'400 * 30}));
  }
  call("PUT", "old");
  for (int round = 0; round < 3; ++round) sweep_after(2);
  EXPECT_EQ(listed(key) + "|" + listed(key, {{"versions", ""}}), "current|current old old");
  EXPECT_EQ(failures, 0u);
}

TEST_F(S3Lifecycle, LeavesADirectoryThatTakesTheBucketsPath) {
  set_rule(kAllAfterOneDay);
  replace_bucket_directory();
  ok(tree->make_directory("data/new", {}));
  ok(ok(tree->open("data/new/file", {}, O_CREAT | O_WRONLY)).close());
  node.jump_clock(std::chrono::days(2));
  Context context(node, *catalog, *this);
  const runtime::Event stopping(node.executor());
  const Bucket bucket = ok(catalog->find_bucket("data")).value();
  EXPECT_FALSE(sim::run(world, node, apply_lifecycle(context, bucket, stopping)).value());
  EXPECT_TRUE(stat("new/file"));
}

TEST_F(S3Lifecycle, RemovesOnlyWhatItsAuthorMay) {
  for (const char* name : {"roots/key", "z"}) call("PUT", name);
  ok(tree->set_attributes("data", {.uid = 1001}));
  EXPECT_EQ(
      call_as(add_user(1002), "PUT", "", {{"lifecycle", ""}}, lifecycle_document(kAllAfterOneDay)).status,
      403u);
  key = add_user(1001);
  set_rule(kAllAfterOneDay);
  sweep_after(2);
  EXPECT_EQ(listed(key), "roots/key");
  EXPECT_EQ(failures, 1u);
}

TEST(S3LifecycleRules, RefusesWhatItWouldHaveToIgnore) {
  const std::string expiration = "<Expiration><Days>1</Days></Expiration>";
  for (const char* filter :
       {"", "<Filter>logs/</Filter>", "<Filter><Suffix>a</Suffix></Filter>", "<Prefix>a</Prefix><Filter/>",
        "<Filter><Prefix>a</Prefix><Prefix>b</Prefix></Filter>", "<Prefix><A>a</A></Prefix>",
        "<Filter><ObjectSizeLessThan>-1</ObjectSizeLessThan></Filter>", "<Filter/><Transition/>"})
    EXPECT_FALSE(lifecycle_from_xml(lifecycle_document(filter + expiration))) << filter;
  for (const char* when :
       {"<Days>0</Days>", "<Days>4294967297</Days>", "<Date>2033-12-31T12:00:00Z</Date>", ""})
    EXPECT_FALSE(
        lifecycle_from_xml(lifecycle_document(fmt::format("<Filter/><Expiration>{}</Expiration>", when))))
        << when;
  const auto rules =
      lifecycle_from_xml(
          lifecycle_document(
              "<Filter><And><Prefix>a</Prefix><Tag><Key>k</Key><Value>v</Value></Tag></And></Filter>" +
              expiration))
          .value();
  EXPECT_EQ(lifecycle_from_xml(lifecycle_response(rules).body.text()).value(), rules);
}

}  // namespace
}  // namespace claudefs::access::s3
