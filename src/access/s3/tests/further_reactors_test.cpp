// Goal: a further reactor serves GET from loans, refuses whom the main one would, and leaves it the rest.
#include "access/s3/tests/gateway_fixture.h"
#include "client/tests/on_reactor.h"

namespace claudefs::access::s3 {
namespace {

class S3FurtherReactor : public S3Gateway {
 public:
  void SetUp() override {
    node.set_reactors(3);
    S3Gateway::SetUp();
    user = add_user(1000);
    ASSERT_EQ(call("PUT", "d/f", {}, "old").status, 200u);
    chmod("d", 0755);
    chmod("d/f", 0644);
  }
  static Task<Result<std::string>> outcome(http::FurtherHandler handler, runtime::Env* env,
                                           http::Request request) {
    const std::optional<http::Response> response = co_await handler(*env, request);
    if (!response) co_return std::string("main");
    co_return response->status == 200 ? std::string(response->body.text()) : std::to_string(response->status);
  }
  std::string ask(const AccessKey& as, const std::string& method, const std::string& name,
                  http::Fields query = {}) {
    const http::Request request = signed_request(node, as, method, name, std::move(query), "");
    return client::testing::run_on_further_reactor<std::string>(
               world, node,
               [&](runtime::Env& env) { return outcome(gateway->further_handler(), &env, request); })
        .value();
  }
  std::string get() { return ask(user, "GET", "d/f"); }
  std::string main_calls() {
    admin::MetricSet set;
    gateway->collect(set);
    const std::string text = set.to_text();
    const std::size_t at = text.find("\nclaudefs_s3_main_calls_total ") + 1;
    EXPECT_NE(at, 0u);
    return text.substr(at, text.find('\n', at) - at);
  }
  bool gets_lent() {
    for (int round = 0; round < 3; ++round) {
      get();
      world.run_for(std::chrono::milliseconds(100));
    }
    const std::string before = main_calls();
    return get() == "old" && main_calls() == before;
  }

  AccessKey user;
};

TEST_F(S3FurtherReactor, ChecksSignaturesModesAndKeys) {
  ASSERT_TRUE(gets_lent());
  AccessKey forged = user;
  forged.secret += "x";
  EXPECT_EQ(ask(forged, "GET", "d/f"), "403");
  for (const char* name : {"d", "d/f"}) {
    chmod(name, 0700);
    EXPECT_EQ(get(), "403");
    EXPECT_EQ(ask(key, "GET", "d/f"), "old");
    EXPECT_EQ(get(), "403");
    chmod(name, 0755);
    ASSERT_TRUE(gets_lent());
  }
  ok(catalog->remove_key(user.name));
  EXPECT_EQ(get(), "403");
}

TEST_F(S3FurtherReactor, SeesANewPolicyAndANewObject) {
  ASSERT_TRUE(gets_lent());
  const std::string deny = R"({"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*",
      "Action": "s3:GetObject", "Resource": "arn:aws:s3:::data/*"}]})";
  ASSERT_LT(call("PUT", "", {{"policy", ""}}, deny).status, 300u);
  EXPECT_EQ(get(), "403");
  ASSERT_LT(call("DELETE", "", {{"policy", ""}}).status, 300u);
  ASSERT_TRUE(gets_lent());
  ASSERT_EQ(call("PUT", "d/f", {}, "new").status, 200u);
  EXPECT_EQ(get(), "new");
  ASSERT_EQ(call("DELETE", "d/f").status, 204u);
  EXPECT_EQ(get(), "404");
}

TEST_F(S3FurtherReactor, LeavesTheRestToTheMainOne) {
  EXPECT_EQ(ask(key, "DELETE", "d/f"), "main");
  EXPECT_EQ(ask(key, "GET", ""), "main");
  EXPECT_EQ(ask(key, "GET", "d/f", {{"tagging", ""}}), "main");
  EXPECT_EQ(ask(key, "GET", "d/f", {{"versionId", "null"}}), "main");
  set_versioning(Versioning::enabled);
  EXPECT_EQ(ask(key, "GET", "d/f"), "old");
  EXPECT_EQ(ask(key, "GET", "d/missing"), "main");
}

}  // namespace
}  // namespace claudefs::access::s3
