// Goal: requests to a store are made again when that can help, and refusals say what to change. Method: a
// store that answers by a script, in simulated time.
#include "objects/s3.h"

#include <deque>

#include <gtest/gtest.h>

#include "sim/run.h"

namespace claudefs::objects {
namespace {

using namespace std::chrono_literals;
using runtime::HttpReply;
using runtime::HttpRequest;

HttpReply answer(int status, std::string_view code = "", std::vector<runtime::HttpField> fields = {}) {
  return {status, std::move(fields),
          Buffer::copy_of("<?xml version=\"1.0\"?><Error><Code>" + std::string(code) + "</Code></Error>")};
}

class Scripted final : public runtime::Http {
 public:
  runtime::Task<Result<HttpReply>> send(HttpRequest request) override {
    asked.push_back(std::move(request));
    if (answers.empty()) co_return answer(500);
    Result<HttpReply> next = std::move(answers.front());
    answers.pop_front();
    co_return next;
  }
  std::deque<Result<HttpReply>> answers;
  std::vector<HttpRequest> asked;
};

struct S3Test : ::testing::Test {
  S3Options options{.endpoint = "http://store:9000", .bucket = "b", .prefix = "p/"};
  sim::World world{1};
  sim::Node& machine = world.add_node("a");
  Scripted http;
  std::unique_ptr<ObjectStore> store =
      open_s3(machine, http, options, [] { return S3Credentials{"key", "secret", ""}; });

  Result<Buffer> get() { return *sim::run(world, machine, store->get("x y", 10, 5)); }
  Error why_not(HttpReply reply) {
    http.answers = {std::move(reply)};
    const Result<Buffer> got = get();
    return got ? Error() : got.error();
  }
};

TEST_F(S3Test, AsksForWhatIsWantedAndSigns) {
  http.answers = {HttpReply{206, {}, Buffer::copy_of("hello")}};
  EXPECT_EQ(get().value().text(), "hello");
  const HttpRequest& asked = http.asked.front();
  EXPECT_EQ(asked.url, "http://store:9000/b/p/x%20y");
  EXPECT_EQ(asked.fields.front(), (runtime::HttpField{"range", "bytes=10-14"}));
  EXPECT_TRUE(asked.fields.back().value.starts_with("AWS4-HMAC-SHA256 Credential=key/"));
}

TEST_F(S3Test, ARangeNeverEndsAtZero) {
  http.answers = {HttpReply{206, {}, Buffer::copy_of("he")}};
  EXPECT_EQ((*sim::run(world, machine, store->get("x", 0, 1)))->text(), "h");
  EXPECT_EQ(http.asked.front().fields.front(), (runtime::HttpField{"range", "bytes=0-1"}));
}

TEST_F(S3Test, AsksAgainWhileTheStoreIsBusyOrAway) {
  http.answers = {answer(503, "SlowDown"), fail(Errc::connection_lost), fail(Errc::unavailable), answer(200)};
  EXPECT_TRUE(sim::run(world, machine, store->put("x", {Buffer::copy_of("1")}))->has_value());
  EXPECT_EQ(http.asked.size(), 4u);
  for (const HttpRequest& each : http.asked) EXPECT_EQ(each.body.size(), 1u);
}

TEST_F(S3Test, WaitsAsLongAsTheStoreSays) {
  http.answers = {answer(503, "SlowDown", {{"retry-after", "7"}}), answer(200)};
  const runtime::Instant began = world.now();
  EXPECT_TRUE(sim::run(world, machine, store->remove("x"))->has_value());
  EXPECT_GE(world.now() - began, 7s);
}

TEST_F(S3Test, GivesUpAfterItsTime) {
  const runtime::Instant began = world.now();
  const Result<Buffer> got = get();
  EXPECT_EQ(got.error().code, Errc::unavailable);
  EXPECT_NE(got.error().text.find("500"), std::string::npos);
  EXPECT_LE(world.now() - began, options.try_for);
  EXPECT_GT(http.asked.size(), 5u);
  EXPECT_LT(http.asked.size(), 20u);
}

TEST_F(S3Test, ARefusalSaysWhatToChange) {
  const struct {
    HttpReply reply;
    Errc code;
    const char* says;
  } cases[] = {
      {answer(404, "NoSuchKey"), Errc::not_found, "no such object"},
      {answer(404, "NoSuchBucket"), Errc::invalid_argument, "make it first"},
      {answer(403, "SignatureDoesNotMatch"), Errc::access_denied, "secret key"},
      {answer(403, "RequestTimeTooSkewed"), Errc::access_denied, "NTP"},
      {answer(403), Errc::access_denied, "refuses"},
      {answer(403, "AccessDenied"), Errc::access_denied, "s3:ListBucket"},
      {answer(403, "InvalidObjectState"), Errc::corrupt, "archived"},
      {answer(416), Errc::out_of_range, "shorter"},
      {answer(301, "PermanentRedirect", {{"x-amz-bucket-region", "eu-west-1"}}), Errc::invalid_argument,
       "eu-west-1"},
      {{400, {}, Buffer::copy_of("<Code>AuthorizationHeaderMalformed</Code><Region>eu-west-2</Region>")},
       Errc::invalid_argument,
       "in the region eu-west-2"},
      {answer(200), Errc::unsupported, "ranges"},
  };
  for (const auto& one : cases) {
    const Error why = why_not(one.reply);
    EXPECT_EQ(why.code, one.code) << why.text;
    EXPECT_NE(why.text.find(one.says), std::string::npos) << why.text;
  }
  EXPECT_EQ(http.asked.size(), std::size(cases));
  http.answers = {answer(404, "NoSuchKey")};
  EXPECT_TRUE(sim::run(world, machine, store->remove("x"))->has_value());
}

TEST_F(S3Test, WhatAStoreSaysCannotHarmATerminal) {
  const Error why = why_not(answer(400, "\x1b[2J\x7f\xc3\xa4 Bad"));
  EXPECT_TRUE(why.text.ends_with(": the store answers 400 ?[2J??? Bad ")) << why.text;
}

TEST_F(S3Test, RetriesAProxys404ATimeoutAndARedirect) {
  http.answers = {HttpReply{404, {}, Buffer::copy_of("404 page not found")}, answer(400, "RequestTimeout"),
                  answer(307, "TemporaryRedirect"), HttpReply{206, {}, Buffer::copy_of("hello")}};
  EXPECT_EQ(get().value_or(Buffer()).text(), "hello");
}

TEST_F(S3Test, SendsContentMd5OnceTheBucketDemandsIt) {
  http.answers = {HttpReply{400, {}, Buffer::copy_of("<Message>Content-MD5 is required</Message>")},
                  answer(200), answer(200)};
  for (int i = 0; i < 2; ++i) {
    ASSERT_TRUE(sim::run(world, machine, store->put("x", {Buffer::copy_of("a"), Buffer::copy_of("bc")}))
                    ->has_value());
    EXPECT_EQ(http.asked.back().fields.front(),
              (runtime::HttpField{"content-md5", "kAFQmDzST7DWlj99KOF/cg=="}));
  }
}

TEST_F(S3Test, UrlsFitSignatureAndCertificate) {
  const auto url_of = [this](const char* endpoint, const char* bucket) {
    return open_s3(machine, http, {.endpoint = endpoint, .bucket = bucket}, [] { return S3Credentials(); })
        ->sign_get("x", 0, 1)
        ->url;
  };
  EXPECT_EQ(url_of("http://store:80", "b"), "http://store/b/x");
  EXPECT_EQ(url_of("https://store:80", "b"), "https://store:80/b/x");
  EXPECT_EQ(url_of("https://s3.amazonaws.com:443", "b"), "https://b.s3.amazonaws.com/x");
  EXPECT_EQ(url_of("https://s3.amazonaws.com", "a.b"), "https://s3.amazonaws.com/a.b/x");
  EXPECT_FALSE(check_options({.endpoint = "https://store", .bucket = "b", .prefix = "./a/"}).has_value());
}

TEST_F(S3Test, ReportsDeleteMarkers) {
  int markers = 0;
  options.on_delete_marker = [&markers] { ++markers; };
  store = open_s3(machine, http, options, [] { return S3Credentials(); });
  http.answers = {answer(204), answer(204, "", {{"x-amz-delete-marker", "true"}})};
  for (const int expected : {0, 1}) {
    EXPECT_TRUE(sim::run(world, machine, store->remove("x"))->has_value());
    EXPECT_EQ(markers, expected);
  }
}

TEST(S3Options, AreChecked) {
  for (const char* endpoint : {"", "store", "ftp://store", "https://", "https://store/path", "https://a b"})
    EXPECT_FALSE(check_options({.endpoint = endpoint, .bucket = "b"}).has_value()) << endpoint;
  for (const char* bucket : {"", "a/b", "a b"})
    EXPECT_FALSE(check_options({.endpoint = "https://store", .bucket = bucket}).has_value()) << bucket;
  EXPECT_TRUE(check_options({.endpoint = "https://store:9000", .bucket = "b"}).has_value());
}

}  // namespace
}  // namespace claudefs::objects
