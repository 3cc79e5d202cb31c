// Goal: a change reaches its handler only from a valid session with the right role, and never without an
// audit record. Method: a site with one counting route, in virtual time.
#include "web/site.h"

#include <gtest/gtest.h>

#include "base/log.h"
#include "runtime/replace_file.h"
#include "sim/run.h"
#include "web/detail/sessions.h"

namespace claudefs::web {
namespace {
using namespace std::chrono_literals;

constexpr const char* kPassword = "correct horse battery";

runtime::Task<Result<Buffer>> piece_of(std::string text) { co_return Buffer::copy_of(text); }
Reply count_change(int* changes, Call) { co_return Json(++*changes); }

struct WebSite : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    ASSERT_TRUE(sim::run(world, node, node.disk().make_directory("/state")).value());
    for (const Role role : {Role::viewer, Role::operator_, Role::admin})
      ASSERT_TRUE(sim::run(world, node, users.save(std::string(name_of(role)), role, kPassword)).value());
    restart("/state");
  }
  void restart(const std::string& audit_directory) {
    site = Site::create(node, users, audit_directory,
                        {{"POST",
                          "/things/{}",
                          Role::operator_,
                          std::bind_front(count_change, &changes),
                          {{"n", Field::number}},
                          false,
                          {},
                          {},
                          {"older_than"}}});
  }
  unsigned send(const char* method, const std::string& path, std::string body = "",
                http::Fields headers = {}) {
    headers.insert(
        {{"authorization", "Bearer " + token}, {"content-type", "application/json"}, {"host", "gateway"}});
    http::Request request{.method = method,
                          .path = "/api/v1" + path,
                          .query = query,
                          .headers = std::move(headers),
                          .peer = "client:1",
                          .body = [&body] { return piece_of(std::exchange(body, "")); }};
    const http::Response response = sim::run(world, node, site->handle(std::move(request))).value();
    reply = Json::parse(response.body.text());
    warning = http::Fields(response.headers.begin(), response.headers.end())["Warning"];
    return response.status;
  }
  unsigned sign_in(const char* name, const char* password = kPassword) {
    const unsigned status = send("POST", "/session", to_text({{"name", name}, {"password", password}}));
    token = reply.value("token", "");
    return status;
  }
  unsigned change(http::Fields headers = {}) {
    return send("POST", "/things/a", R"({"n":1})", std::move(headers));
  }

  std::string warning;
  sim::World world{1};
  sim::Node& node = world.add_node("gateway");
  Users users{node, "/state", 2};
  std::unique_ptr<Site> site;
  std::string token;
  http::Fields query;
  Json reply;
  int changes = 0;
};

TEST_F(WebSite, RefusesMissingForgedExpiredForeignAndEndedTokens) {
  const std::function<void()> spoilers[] = {
      [&] { token.clear(); },
      [&] { token[0] ^= 1; },
      [&] { world.run_for(12h); },
      [&] { restart("/state"); },
      [&] { send("DELETE", "/session"); },
      [&] {
        send("PUT", "/session/password", to_text({{"old_password", kPassword}, {"password", kPassword}}));
      },
      [&] { (void)sim::run(world, node, users.erase("operator")); },
  };
  for (const auto& spoil : spoilers) {
    sign_in("operator");
    EXPECT_EQ(change(), 200u);
    spoil();
    EXPECT_EQ(change(), 401u);
  }
  EXPECT_EQ(changes, std::ssize(spoilers));
}

TEST_F(WebSite, ANewRoleAppliesToOpenSessions) {
  sign_in("operator");
  const std::string open = token;
  sign_in("admin");
  EXPECT_EQ(send("PATCH", "/users/admin", R"({"role":"viewer"})"), 400u);
  EXPECT_EQ(send("PATCH", "/users/operator", R"({"role":"viewer"})"), 200u);
  token = open;
  EXPECT_EQ(change(), 403u);
  EXPECT_EQ(changes, 0);
}

struct WebTokens : WebSite {
  // Leaves `token` as the new one.
  unsigned create(const char* user, Json body) {
    sign_in(user);
    body["name"] = "job";
    const unsigned status = send("POST", "/api-tokens", to_text(body));
    token = reply.value("token", "");
    id = reply.value("id", "");
    return status;
  }
  unsigned as(const char* user, const char* method, const std::string& path, std::string body = "") {
    const std::string kept = token;
    sign_in(user);
    const unsigned status = send(method, path, std::move(body));
    token = kept;
    return status;
  }
  std::string file(const std::string& name) {
    const auto opened =
        sim::run(world, node, node.disk().open("/state/" + name, runtime::OpenMode::read_only));
    Buffer content = Buffer::allocate(1 << 16);
    const auto size = sim::run(world, node, opened.value().value()->read_at(0, content.mutable_span()));
    return std::string(content.slice(0, size.value().value()).text());
  }
  std::string id;
};

TEST_F(WebTokens, EndWithRevocationExpiryPasswordOrAccount) {
  const auto renew = [&] { (void)sim::run(world, node, users.save("operator", Role::operator_, kPassword)); };
  const std::function<void()> spoilers[] = {
      [&] { token.back() ^= 1; },
      [&] { world.run_for(48h); },
      [&] { EXPECT_EQ(as("operator", "DELETE", "/api-tokens/" + id), 200u); },
      [&] { EXPECT_EQ(as("admin", "DELETE", "/api-tokens/" + id), 200u); },
      renew,
      [&] {
        (void)sim::run(world, node, users.erase("operator"));
        EXPECT_EQ(change(), 401u);
        renew();
      },
  };
  for (const auto& spoil : spoilers) {
    ASSERT_EQ(create("operator", {{"role", "operator"}, {"lifetime", "2d"}}), 200u);
    world.run_for(13h);
    restart("/state");
    EXPECT_EQ(as("viewer", "DELETE", "/api-tokens/" + id), 404u);
    EXPECT_EQ(change(), 200u);
    spoil();
    EXPECT_EQ(change(), 401u);
  }
  as("admin", "GET", "/api-tokens");
  EXPECT_EQ(reply["total"], 0);
}

TEST_F(WebTokens, NeverOutrankTheirAccount) {
  EXPECT_EQ(create("operator", {{"role", "admin"}}), 403u);
  EXPECT_EQ(create("admin", {{"role", "admin"}, {"lifetime", "0s"}}), 400u);
  EXPECT_EQ(create("admin", {{"role", "admin"}, {"tenant", ""}}), 400u);
  create("admin", {{"role", "viewer"}});
  EXPECT_EQ(change(), 403u);
  create("operator", {{"role", "operator"}});
  as("admin", "PATCH", "/users/operator", R"({"role":"viewer"})");
  EXPECT_EQ(change(), 403u);
  create("admin", {{"role", "admin"}});
  EXPECT_EQ(send("POST", "/api-tokens", R"({"name":"next","role":"admin"})"), 403u);
  EXPECT_EQ(send("POST", "/users", to_text({{"name", "x"}, {"role", "admin"}, {"password", kPassword}})),
            403u);
  EXPECT_EQ(send("GET", "/api-tokens"), 403u);
  EXPECT_EQ(changes, 0);
  as("operator", "GET", "/api-tokens");
  EXPECT_EQ(reply["total"], 1);
}

runtime::Task<Result<u32>> tenant_seven(std::string) { co_return 7; }
Reply show_tenant(Call call) { co_return Json{{"id", call.user.tenant_id}}; }

TEST_F(WebTokens, StayWithinTheirTenant) {
  users.set_tenant_lookup(tenant_seven);
  site = Site::create(node, users, "/state", {{"GET", "/mine", Role::viewer, show_tenant, {}, true}});
  ASSERT_TRUE(sim::run(world, node, users.save("ann", Role::admin, kPassword, "physics")).value());
  EXPECT_EQ(create("ann", {{"role", "admin"}, {"tenant", "clinic"}}), 403u);
  for (const auto& [user, body] : {std::pair("admin", Json{{"role", "admin"}, {"tenant", "physics"}}),
                                   std::pair("ann", Json{{"role", "admin"}})}) {
    ASSERT_EQ(create(user, body), 200u);
    EXPECT_EQ(send("GET", "/users"), 403u);
    send("GET", "/mine");
    EXPECT_EQ(reply["id"], 7);
  }
  as("ann", "GET", "/api-tokens");
  EXPECT_EQ(reply["total"], 1);
}

TEST_F(WebTokens, AreAuditedAndNotStored) {
  create("operator", {{"role", "operator"}});
  change();
  const std::string secret = token.substr(token.rfind('_') + 1), log = file("audit.jsonl");
  EXPECT_TRUE(log.contains(R"("arguments":{"id":")" + id)) << log;
  EXPECT_TRUE(log.contains(R"("token":")" + id + R"(","user":"operator")")) << log;
  EXPECT_FALSE((log + file(id + ".token")).contains(secret));
}

TEST_F(WebSite, RefusesCrossSiteRequests) {
  sign_in("admin");
  EXPECT_EQ(change({{"sec-fetch-site", "cross-site"}}), 403u);
  EXPECT_EQ(change({{"sec-fetch-site", "same-site"}}), 403u);
  EXPECT_EQ(change({{"origin", "https://gateway.example"}}), 403u);
  EXPECT_EQ(change({{"content-type", "text/plain"}}), 400u);
  EXPECT_EQ(changes, 0);
  EXPECT_EQ(change({{"origin", "https://gateway"}}), 200u);
  EXPECT_EQ(change({{"origin", "https://proxy.example"}, {"sec-fetch-site", "same-origin"}}), 200u);
}

TEST_F(WebSite, LimitsPasswordAttempts) {
  EXPECT_EQ(sign_in("../state/admin"), 401u);
  for (int i = 0; i < 5; ++i) EXPECT_EQ(sign_in("admin", "wrong"), 401u);
  EXPECT_EQ(sign_in("admin"), 429u);
  EXPECT_EQ(sign_in("viewer"), 200u);
  world.run_for(1min);
  EXPECT_EQ(sign_in("admin"), 200u);
}

TEST_F(WebSite, AuditsFailedSignInsAtALimitedRate) {
  sign_in("viewer", "wrong");
  for (int i = 0; i < 30; ++i) sign_in(("mistyped-password-" + std::to_string(i)).c_str());
  sign_in("admin");
  ASSERT_EQ(send("GET", "/audit"), 200u);
  EXPECT_EQ(reply["total"], 21);
  EXPECT_EQ(reply["items"].back()["user"], "viewer");
  EXPECT_EQ(reply["items"].back()["outcome"], "denied");
  EXPECT_FALSE(to_text(reply).contains("mistyped"));
}

TEST_F(WebSite, DoesNotQueueSignInsWithoutBound) {
  Sessions sessions(node, users);
  std::vector<runtime::Task<Result<User>>> checks(kMaxPendingChecks + 1);
  for (std::size_t i = 0; i < checks.size(); ++i)
    checks[i] = sessions.check_password("admin", kPassword, std::to_string(i));
  const auto results = sim::run(world, node, runtime::join_all(node.executor(), std::move(checks))).value();
  EXPECT_TRUE(results[kMaxPendingChecks - 1]);
  EXPECT_FALSE(results[kMaxPendingChecks]);
}

TEST_F(WebSite, RefusesBodiesThatTheRouteDoesNotDescribe) {
  sign_in("admin");
  for (const char* body : {"{", "[]", R"({"m":1})", R"({"n":"1"})", R"({"n":-1})", R"({"n":1.5})",
                           R"({"n":9223372036854775808})", "{\"\xff\":1}"})
    EXPECT_EQ(send("POST", "/things/a", body), 400u) << body;
  EXPECT_EQ(send("POST", "/things/a", "{\"n\":" + std::string(30'000, '[') + std::string(30'000, ']') + "}"),
            400u);
  EXPECT_EQ(send("POST", "/things/a/b"), 404u);
  EXPECT_EQ(send("GET", "/things/a"), 405u);
  EXPECT_EQ(changes, 0);
}

TEST_F(WebSite, AuditsChangesAndRefusalsWithoutPasswordsAlsoAfterATornLine) {
  ASSERT_TRUE(sim::run(world, node,
                       runtime::replace_file(&node.disk(), "/state/audit.jsonl", Buffer::copy_of("{\"id")))
                  .value());
  sign_in("viewer");
  change();
  sign_in("admin");
  send("POST", "/things/\xff\n");
  send("POST", "/users", to_text({{"name", "viewer"}, {"role", "admin"}, {"password", kPassword}}));
  ASSERT_EQ(send("GET", "/audit"), 200u);
  std::string summary;
  for (const Json& record : reply["items"])
    summary += record.value("user", "") + " " + record.value("outcome", "") + ",";
  EXPECT_EQ(summary, "admin failed,admin done,admin done,viewer denied,viewer done,");
  EXPECT_FALSE(to_text(reply).contains(kPassword));
}

TEST_F(WebSite, ChangesNothingIfTheAuditLogCannotBeWritten) {
  restart("/missing");
  EXPECT_EQ(sign_in("admin"), 200u);
  EXPECT_EQ(change(), 503u);
  EXPECT_EQ(changes, 0);
}

TEST(WebBody, ChecksTheTypeOfEachField) {
  const std::vector<Field> fields = {
      {"l", Field::texts}, {"d", Field::decimal}, {"f", Field::flag}, {"s", Field::secret}};
  for (const char* body : {R"({"l":"a"})", R"({"l":["a",1]})", R"({"d":"1"})", R"({"f":1})", R"({"s":null})"})
    EXPECT_FALSE(parse_body(body, fields)) << body;
  const Call call{.body = parse_body(R"({"l":["a"],"d":2,"f":true})", fields).value()};
  EXPECT_EQ(call.texts("l"), std::vector<std::string>{"a"});
  EXPECT_EQ(call.decimal("d"), 2.0);
  EXPECT_TRUE(call.flag("f"));
  EXPECT_TRUE(parse_shallow(std::string(100'000, '[') + std::string(100'000, ']')).is_null());
}

TEST_F(WebSite, WarnsOfUnknownParametersUnlessIgnoringOneWouldDoHarm) {
  sign_in("admin");
  EXPECT_EQ(change(), 200u);
  EXPECT_EQ(warning, "");
  query = {{"dry_run", "false"}, {"n", "2"}, {"x\"\r\n", ""}};
  EXPECT_EQ(change(), 200u);
  EXPECT_EQ(warning, R"(299 - "unknown query parameters were ignored: dry_run, n, x???")");
  for (const char* name : {"dry_run", "dry-run", "DryRun", "preview", "older_than", "olderThan"}) {
    query = {{name, ""}};
    EXPECT_EQ(change(), 400u) << name;
  }
  EXPECT_EQ(changes, 2);
  query = {{"dry_run", "true"}, {"limit", "1"}, {"user", "admin"}};
  EXPECT_EQ(send("GET", "/audit"), 200u);
  EXPECT_TRUE(warning.ends_with(": dry_run\"")) << warning;
}

TEST(WebOidc, SaysWhyClaimsGrantNoRole) {
  const auto outcome = [](const char* claim, const char* claims) -> std::string {
    const Result<Role> role = role_from_claims(Json::parse(claims), {.role_claim = claim, .admins = {"a@x"}});
    return role ? std::string(name_of(*role)) : role.error().text;
  };
  EXPECT_EQ(outcome("email", R"({"email":"a@x","email_verified":true})"), "admin");
  for (const char* claims : {R"({"email":"a@x"})", R"({"email":"a@x","email_verified":false})",
                             R"({"email":"a@x","email_verified":"false"})"})
    EXPECT_TRUE(outcome("email", claims).contains("verified")) << claims;
  EXPECT_TRUE(outcome("groups", R"({"groups":["/a@x"]})").contains(R"(["/a@x"])"));
  EXPECT_TRUE(outcome("groups", R"({"_claim_names":{"groups":"src1"}})").contains("app roles"));
  EXPECT_TRUE(outcome("realm_access.roles", "{}").contains("no claim 'realm_access.roles'"));
}

TEST(WebPage, FiltersNestedTextWhateverItsCase) {
  const Json items = Json::parse(R"([{"arguments":{"target":"default@Monday"}},{"arguments":{}}])");
  EXPECT_EQ(page_of({.query = {{"q", "monday"}}}, items).value()["total"], 1);
}

TEST(WebOidc, AllowsPlainHttpOnlyOnLoopback) {
  const auto accepts = [](const char* issuer) {
    return check_options({.issuer = issuer, .client_id = "c", .public_url = "https://ui", .admins = {"a"}})
        .has_value();
  };
  for (const char* issuer :
       {"https://idp.example/realm", "http://127.0.0.1:8080", "http://localhost:1/realm"})
    EXPECT_TRUE(accepts(issuer)) << issuer;
  for (const char* issuer : {"", "idp.example", "http://idp.example", "http://localhost:1@idp.example/",
                             "http://127.0.0.1.example:80", "https://idp.example/\r\nX: y"})
    EXPECT_FALSE(accepts(issuer)) << issuer;
}

TEST(WebPage, FiltersAndThenPagesThousandsOfItems) {
  Json items;
  for (int i = 0; i < 3000; ++i) items.push_back({{"name", "disk" + std::to_string(i)}});
  EXPECT_EQ(page_of({}, items).value()["items"].size(), 100u);
  EXPECT_EQ(to_text(page_of({.query = {{"q", "disk299"}, {"offset", "2"}, {"limit", "1"}}}, items).value()),
            R"({"items":[{"name":"disk2991"}],"total":11})");
  EXPECT_FALSE(page_of({.query = {{"limit", "1001"}}}, items));
}

}  // namespace
}  // namespace claudefs::web
