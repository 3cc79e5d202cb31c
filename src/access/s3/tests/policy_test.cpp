// Goal: a bucket policy or a signed form grants what it names, and never more than its author may do.
#include "access/s3/detail/policy.h"

#include <fmt/ranges.h>

#include "access/s3/detail/records.h"
#include "access/s3/tests/gateway_fixture.h"
#include "base/base64.h"

namespace claudefs::access::s3 {
namespace {

std::string policy_statement(std::string_view effect, std::string_view principal, std::string_view action,
                             std::string_view resource, std::string_view more = "") {
  return fmt::format(
      R"({{"Effect":"{}","Principal":{{"AWS":"{}"}},"Action":"s3:{}","Resource":"arn:aws:s3:::data{}"{}}})",
      effect, principal, action, resource, more);
}

// The bucket is private to its owner.
class S3Policy : public S3Gateway {
 public:
  void SetUp() override {
    S3Gateway::SetUp();
    ok(tree->set_attributes("data", {.mode = 0700, .uid = 1001}));
    owner = add_user(1001);
    guest = add_user(1002);
    for (const char* name : {"open/key", "closed/key"}) call_as(owner, "PUT", name, {}, "content");
  }
  unsigned set_policy(const std::vector<std::string>& statements) {
    return call_as(owner, "PUT", "", {{"policy", ""}},
                   fmt::format(R"({{"Statement":[{}]}})", fmt::join(statements, ",")))
        .status;
  }
  unsigned anonymous(std::string method, std::string name, http::Fields query = {}) {
    http::Request request = signed_request(std::move(method), std::move(name), std::move(query), "");
    request.headers.erase("authorization");
    return send(std::move(request)).status;
  }
  void lift_block() { ASSERT_EQ(call_as(owner, "DELETE", "", {{"publicAccessBlock", ""}}).status, 204u); }
  unsigned set_acl(const AccessKey& user, std::string name, std::string acl) {
    return call_as(user, "PUT", std::move(name), {{"acl", ""}}, "", {{"x-amz-acl", std::move(acl)}}).status;
  }
  AccessKey owner, guest;
};

TEST_F(S3Policy, GrantsOnlyItsKeysAndActionsWithinItsAuthorsRights) {
  call("PUT", "open/roots");
  chmod("open/roots", 0600);
  ok(tree->make_symlink("../closed", "data/open/link", {}));
  ASSERT_EQ(set_policy({policy_statement("Allow", "1002", "GetObject", "/open/*"),
                        policy_statement("Allow", "1002", "*Object", "/open/in*"),
                        policy_statement("Allow", "arn:aws:iam::1002:root", "ListBucket", "",
                                         R"(,"Condition":{"StringLike":{"s3:prefix":"open/*"}})")}),
            204u);
  EXPECT_EQ(call_as(guest, "GET", "open/key").body, "content");
  EXPECT_EQ(listed(guest, {{"prefix", "open/"}}), "open/key open/roots");
  EXPECT_EQ(listed(guest) + listed(guest, {{"prefix", "closed/"}}), "403403");
  for (const char* name : {"closed/key", "open/roots"}) EXPECT_EQ(call_as(guest, "GET", name).status, 403u);
  for (const char* name : {"open/link/key", "open/../closed/key"})
    EXPECT_EQ(call_as(guest, "GET", name).status, 404u);
  EXPECT_EQ(call_as(guest, "GET", "open/key", {{"versionId", "null"}}).status, 403u);
  EXPECT_EQ(call_as(guest, "PUT", "open/key").status, 403u);
  EXPECT_EQ(call_as(add_user(1003), "GET", "open/key").status, 403u);
  EXPECT_EQ(anonymous("GET", "open/key"), 403u);

  EXPECT_EQ(copy_in_parts(guest, "closed/key", "open/in").status, 403u);
  EXPECT_EQ(copy_in_parts(guest, "open/key", "open/in").status, 200u);
  EXPECT_EQ(stat("open/in")->uid, 1001u);
  call_as(guest, "POST", "", {{"delete", ""}},
          "<Delete><Object><Key>open/in</Key></Object><Object><Key>open/key</Key></Object></Delete>");
  EXPECT_EQ(listed(guest, {{"prefix", "open/"}}), "open/key open/roots");
}

TEST_F(S3Policy, AListingHasWhatItsUserOrTheAuthorSees) {
  chmod("", 0777);
  for (const char* name : {"guests/key", "secret"}) call_as(guest, "PUT", name, {}, "content");
  for (const char* name : {"closed", "guests", "open/key", "secret"}) chmod(name, 0700);
  ASSERT_EQ(set_policy({policy_statement("Allow", "1002", "*", "*")}), 204u);
  EXPECT_EQ(listed(guest), "closed/key guests/key open/key secret");
  EXPECT_EQ(listed(guest, {{"versions", ""}}), listed(guest));
  EXPECT_EQ(listed(guest, {{"max-keys", "2"}}), "closed/key guests/key");
  EXPECT_EQ(listed(guest, {{"prefix", "guests/"}}), "guests/key");
  const XmlElement page = parse_xml(call_as(guest, "GET", "").body, "ListBucketResult").value();
  for (const XmlElement* row : page.all("Contents"))
    EXPECT_EQ(row->text_of("ETag"), call_as(guest, "GET", row->text_of("Key")).headers["ETag"]);
}

TEST_F(S3Policy, AGrantHoldsInAStickyDirectory) {
  chmod("", 0755);
  chmod("open", 01777);
  ASSERT_EQ(set_policy({policy_statement("Allow", "1002", "*", "/*")}), 204u);
  EXPECT_EQ(call_as(guest, "PUT", "open/key").status, 200u);
  set_versioning(Versioning::enabled);
  EXPECT_EQ(call_as(guest, "DELETE", "open/key").status, 204u);
  EXPECT_EQ(call_as(guest, "DELETE", "open/key", {{"versionId", "null"}}).status, 204u);
}

TEST_F(S3Policy, NamingAVersionEvadesNoDenial) {
  ASSERT_EQ(set_policy({policy_statement("Deny", "*", "GetObject", "/*"),
                        policy_statement("Deny", "*", "DeleteObject", "/*")}),
            204u);
  const http::Fields null{{"versionId", "null"}};
  for (const char* method : {"GET", "DELETE"})
    EXPECT_EQ(call_as(owner, method, "open/key", null).status, 403u);
  EXPECT_EQ(
      call_as(owner, "PUT", "copy", {}, "", {{"x-amz-copy-source", "data/open/key?versionId=null"}}).status,
      403u);
}

TEST_F(S3Policy, ABucketIsPublicWhileItsGrantsAreInEffect) {
  const auto access = [this] { return public_access_of(ok(catalog->find_bucket("data")).value()); };
  EXPECT_EQ(access(), PublicAccess::none);
  lift_block();
  EXPECT_EQ(access(), PublicAccess::possible);
  ASSERT_EQ(set_policy({policy_statement("Allow", "*", "GetObject", "/*")}), 204u);
  EXPECT_EQ(access(), PublicAccess::granted);
  ok(catalog->update_bucket("data", [](Bucket& bucket) { bucket.public_access_block.emplace(); }));
  EXPECT_EQ(access(), PublicAccess::none);
}

TEST_F(S3Policy, GrantsNothingInADirectoryThatTakesTheBucketsPath) {
  const std::string statement = policy_statement("Allow", "1002", "GetObject", "/*");
  ASSERT_EQ(set_policy({statement}), 204u);
  replace_bucket_directory();
  ok(tree->set_attributes("data", {.mode = 0700, .uid = 1001}));
  EXPECT_EQ(call_as(guest, "GET", "").status, 404u);
  ok(catalog->remove_bucket("data"));
  add_bucket("data", "data");
  ASSERT_EQ(call_as(owner, "PUT", "new", {}, "content").status, 200u);
  EXPECT_EQ(call_as(guest, "GET", "new").status, 403u);
  ASSERT_EQ(set_policy({statement}), 204u);
  EXPECT_EQ(call_as(guest, "GET", "new").body, "content");
}

TEST_F(S3Policy, GrantsNoConfigurationAndTakesNoRightsAway) {
  ASSERT_EQ(set_policy({policy_statement("Allow", "1002", "*", "*")}), 204u);
  for (const char* setting : {"policy", "lifecycle", "publicAccessBlock", "cors", "encryption"})
    EXPECT_EQ(call_as(guest, "DELETE", "", {{setting, ""}}).status, 403u) << setting;
  EXPECT_EQ(
      call_as(guest, "DELETE", "open/key", {}, "", {{"x-amz-bypass-governance-retention", "true"}}).status,
      403u);
  chmod("", 0777);
  ASSERT_EQ(call_as(guest, "PUT", "own").status, 200u);
  chmod("own", 0600);
  EXPECT_EQ(call_as(guest, "GET", "own").status, 200u);
}

TEST_F(S3Policy, PublicAccessIsBlockedUntilTheOwnerAllowsIt) {
  const std::vector<std::string> statements = {policy_statement("Allow", "*", "*", "/open/*")};
  ASSERT_EQ(set_policy(statements), 403u);
  ASSERT_EQ(call_as(owner, "DELETE", "", {{"publicAccessBlock", ""}}).status, 204u);
  ASSERT_EQ(set_policy(statements), 204u);
  EXPECT_EQ(anonymous("GET", "open/key"), 200u);
  for (const unsigned status :
       {anonymous("GET", "closed/key"), anonymous("GET", ""), anonymous("PUT", "open/key"),
        anonymous("DELETE", "open/key"), anonymous("GET", "", {{"policy", ""}}),
        anonymous("GET", "open/key", {{"response-content-type", "text/html"}})})
    EXPECT_EQ(status, 403u);
  call_as(owner, "PUT", "", {{"publicAccessBlock", ""}},
          "<PublicAccessBlockConfiguration><RestrictPublicBuckets>true</RestrictPublicBuckets></"
          "PublicAccessBlockConfiguration>");
  EXPECT_EQ(anonymous("GET", "open/key"), 403u);
  EXPECT_EQ(call_as(guest, "GET", "open/key").status, 403u);
}

TEST_F(S3Policy, PublicAclsAreBlockedUntilTheOwnerAllowsThem) {
  const http::Fields is_public{{"x-amz-acl", "public-read"}};
  for (const unsigned status :
       {set_acl(owner, "", "public-read"), set_acl(owner, "open/key", "authenticated-read"),
        call_as(owner, "PUT", "new", {}, "", is_public).status,
        copy_in_parts(owner, "open/key", "new", is_public).status})
    EXPECT_EQ(status, 403u);
  lift_block();
  EXPECT_EQ(set_acl(owner, "", "public-read-write"), 501u);
  ASSERT_EQ(copy_in_parts(owner, "open/key", "new", is_public).status, 200u);
  ASSERT_EQ(set_acl(owner, "open/key", "authenticated-read"), 200u);
  EXPECT_EQ(anonymous("GET", "new"), 200u);
  EXPECT_EQ(call_as(guest, "GET", "open/key").body, "content");
  for (const unsigned status :
       {anonymous("GET", "open/key"), anonymous("GET", "closed/key"), anonymous("GET", "missing"),
        anonymous("GET", ""), anonymous("GET", "new", {{"tagging", ""}}),
        call_as(guest, "GET", "closed/key").status, call_as(guest, "DELETE", "new").status,
        set_acl(guest, "new", "private")})
    EXPECT_EQ(status, 403u);
  ASSERT_EQ(set_acl(owner, "", "public-read"), 200u);
  EXPECT_EQ(listed(guest), "closed/key new open/key");
  EXPECT_EQ(anonymous("GET", "missing"), 404u);
  EXPECT_EQ(anonymous("GET", "closed/key"), 403u);
  call_as(owner, "PUT", "", {{"publicAccessBlock", ""}},
          "<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls></"
          "PublicAccessBlockConfiguration>");
  for (const char* name : {"", "new"}) EXPECT_EQ(anonymous("GET", name), 403u);
}

TEST_F(S3Policy, AnAclIsNotSetThroughALink) {
  lift_block();
  ok(tree->make_symlink("../closed/key", "data/open/link", {}));
  EXPECT_EQ(set_acl(owner, "open/link", "public-read"), 400u);
  EXPECT_EQ(anonymous("GET", "closed/key"), 403u);
}

TEST_F(S3Policy, AnAclYieldsToModesAndStaysWithItsFileAndBucket) {
  lift_block();
  for (const char* name : {"", "open/key", "closed/key"})
    ASSERT_EQ(set_acl(owner, name, "public-read"), 200u);
  chmod("closed", 0700);
  EXPECT_EQ(anonymous("GET", "closed/key"), 403u);
  EXPECT_EQ(listed(guest), "open/key");
  chmod("open/key", 0640);
  EXPECT_EQ(anonymous("GET", "open/key"), 403u);
  chmod("open/key", 0644);
  ASSERT_EQ(call_as(owner, "PUT", "copy", {}, "", {{"x-amz-copy-source", "data/open/key"}}).status, 200u);
  EXPECT_EQ(anonymous("GET", "copy"), 403u);
  const Buffer record = ok(files->get_xattr(stat("open/key")->id, kRecordXattr));  // as cp -a does
  ok(files->set_xattr(stat("copy")->id, kRecordXattr, record, meta::XattrMode::set));
  EXPECT_EQ(anonymous("GET", "copy"), 403u);
  ASSERT_EQ(set_policy({policy_statement("Deny", "1002", "GetObject", "/*")}), 204u);
  EXPECT_EQ(call_as(guest, "GET", "open/key").status, 403u);
  EXPECT_EQ(anonymous("GET", "open/key"), 200u);

  ok(catalog->remove_bucket("data"));
  add_bucket("data", "data/open");
  lift_block();
  EXPECT_EQ(call_as(owner, "GET", "key").status, 200u);
  EXPECT_EQ(anonymous("GET", "key"), 403u);
}

TEST_F(S3Policy, ADenialBindsEveryKeyButCannotLockTheOwnerOut) {
  ASSERT_EQ(
      set_policy({policy_statement("Deny", "*", "PutObject", "/*",
                                   R"(,"Condition":{"Null":{"s3:x-amz-server-side-encryption":true}})")}),
      204u);
  EXPECT_EQ(call("PUT", "key").status, 403u);
  EXPECT_EQ(copy_in_parts(key, "open/key", "key", {{kEncryptionHeader, "AES256"}}).status, 200u);
  ASSERT_EQ(set_policy({policy_statement("Deny", "*", "*", "*")}), 204u);
  EXPECT_EQ(call("GET", "key").status, 403u);
  EXPECT_TRUE(call("POST", "", {{"delete", ""}}, "<Delete><Object><Key>key</Key></Object></Delete>")
                  .body.contains("AccessDenied"));
  EXPECT_EQ(call_as(owner, "DELETE", "", {{"policy", ""}}).status, 204u);
  EXPECT_EQ(call("GET", "key").status, 200u);
}

TEST_F(S3Policy, RefusesWhatItWouldHaveToIgnore) {
  for (const char* more :
       {R"(,"Condition":{"IpAddress":{"aws:SourceIp":"127.0.0.1"}})", R"(,"NotResource":"a")",
        R"(,"Condition":{"StringEquals":{"aws:Referer":"a"}})", R"(,"Effect":"Deny")", R"(,"Condition":"a")",
        R"(,"Condition":{"StringLike":{"s3:prefix":"${aws:username}"}})"})
    EXPECT_EQ(set_policy({policy_statement("Allow", "1002", "GetObject", "/*", more)}), 400u) << more;
  for (const std::string& statement :
       {policy_statement("Allow", "alice", "GetObject", "/*"),
        policy_statement("Allow", "1", "DeleteBucket", ""), policy_statement("Deny", "1", "Unknown", ""),
        policy_statement("Deny", "1", "*", "2/*")})
    EXPECT_EQ(set_policy({statement}), 400u) << statement;
}

TEST_F(S3Policy, EncryptionIsConfirmedOnlyWhereItHappens) {
  const http::Fields asked{{kEncryptionHeader, "AES256"}};
  are_nodes_encrypted = false;
  EXPECT_EQ(call("PUT", "key", {}, "", asked).status, 400u);
  are_nodes_encrypted = true;
  ASSERT_EQ(call("PUT", "plain", {}, std::string(100_KiB, 'a')).status, 200u);
  const int stores = cluster.chunks->stores;
  ASSERT_EQ(copy_in_parts(key, "plain", "key", asked).status, 200u);
  EXPECT_GT(cluster.chunks->stores, stores);  // the source's chunks may be unencrypted
  EXPECT_EQ(call("GET", "key").headers[kEncryptionHeader] + call("GET", "plain").headers[kEncryptionHeader],
            "AES256");
}

TEST_F(S3Policy, AFormUploadsOnlyWhatItsPolicyPermits) {
  const std::string policy = to_base64(fmt::format(
      R"({{"expiration":"{}","conditions":[{{"bucket":"data"}},["starts-with","$key","in/"],["content-length-range",2,4]]}})",
      iso_date(seconds_of(node.wall_now()) + 60)));
  const auto post = [&](Pairs fields, const std::string& content, const char* end = "\r\n--b--\r\n") {
    fields.merge(Pairs{{"key", "in/${filename}"},
                       {"policy", policy},
                       {"AWSAccessKeyId", owner.name},
                       {"signature", to_base64(hmac(Algorithm::sha1, owner.secret, policy))}});
    std::string body;
    for (const auto& [name, value] : fields)
      body += fmt::format("--b\r\nContent-Disposition: form-data; name=\"{}\"\r\n\r\n{}\r\n", name, value);
    body +=
        "--b\r\nContent-Disposition: form-data; filename=\"dir/a;b\"; name=\"file\"\r\n\r\n" + content + end;
    http::Request request{.method = "POST", .path = "/data", .raw_path = "/data"};
    request.headers = {{"content-type", "multipart/form-data; boundary=b"}, {"x-amz-meta-unsigned", "1"}};
    request.body = [body, at = std::size_t{0}]() mutable {
      return piece(body.substr(std::min(std::exchange(at, at + 3), body.size()), 3));
    };
    return send(std::move(request)).status;
  };
  ASSERT_EQ(post({}, "\r\n--"), 204u);
  for (const unsigned status : {post({}, "1"), post({}, "12345"), post({}, "123", "")})
    EXPECT_EQ(status, 400u);
  for (const Pairs& fields : {Pairs{{"key", "out"}}, Pairs{{"x-amz-meta-a", "b"}}, Pairs{{"signature", "a"}}})
    EXPECT_EQ(post(fields, "123"), 403u);
  node.jump_clock(std::chrono::minutes(2));
  EXPECT_EQ(post({}, "123"), 403u);
  const Answer stored = call("GET", "in/a;b");
  EXPECT_EQ(stored.body, "\r\n--");
  EXPECT_FALSE(stored.headers.contains("x-amz-meta-unsigned"));
}

}  // namespace
}  // namespace claudefs::access::s3
