// Goal: a shared token admits only its number of addresses, from its networks; the earliest expiries are
// known. Method: the state machine of shard 0.
#include <gtest/gtest.h>

#include "meta/client_admin.h"
#include "meta/detail/credentials.h"
#include "meta/nodes.h"
#include "meta/restored_rows.h"
#include "meta/service/client_guard.h"
#include "meta/tests/one_shard.h"
#include "wire/tests/golden.h"

namespace claudefs::meta::testing {
namespace credentials_test {

constexpr u64 kStart = 1'700'000'000, kHour = 3600, kDay = 86'400;
constexpr TokenHash kToken = {std::byte{1}};

class SharedClients : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(make(kToken, 100 * kDay)); }
  Result<Nothing> make(TokenHash hash, u64 seconds,
                       std::vector<std::string> networks = {"10.1.0.0/16", "2001:db8::/32"}) {
    return shard.run(MakeSharedToken{{hash, "name=gpu", 0, now() + seconds, std::move(networks), 2}});
  }
  u64 use(const char* address, TokenHash hash = kToken) {  // 0 if it is refused
    const Result<UseToken::Reply> used = shard.run(UseSharedToken{hash, address, "h"});
    EXPECT_TRUE(used || used.error().code == Errc::access_denied);
    return used ? used->client : 0;
  }
  void revoke(u64 client) {
    cluster::NodeMap map;
    map.epoch = 1;
    map.revoked.push_back({client, now() + kDay});
    ASSERT_TRUE(shard.run(PutNodes(map)));
  }
  u64 enrol_alone(u8 number) {
    const TokenHash hash = {std::byte{9}, std::byte{number}};
    EXPECT_TRUE(shard.run(MakeToken{hash, Enrols::client, "name=web", now() + 60}));
    return shard.run(UseToken{hash, hash, "h"}).value().client;
  }
  void report(u64 client, u64 until) {
    ASSERT_TRUE(shard.run(ReportExpiries{client, "", {{.from = until - 90 * kDay, .until = until}}}));
  }
  std::string expiring(Credential kind) {  // a * marks those that are due
    std::string out;
    const ListExpiries::Reply reply = shard.ask(ListExpiries{now()}).value();
    for (const Expiry& each : reply.expiries)
      if (each.kind == kind) out += each.name + (each.due() <= now() ? "*;" : ";");
    return out;
  }
  u64 now() const { return kStart + static_cast<u64>(shard.milliseconds) / 1000; }
  void pass(u64 seconds) { shard.milliseconds += static_cast<i64>(1000 * seconds); }

  OneShard shard;
};

TEST_F(SharedClients, a_token_admits_its_number_of_addresses_from_its_networks) {
  for (const char* outside : {"10.2.0.1", "2001:db9::1", "::a01:1", "", "host"}) EXPECT_EQ(use(outside), 0u);
  EXPECT_EQ(use("10.1.0.1"), 1u);
  EXPECT_EQ(use("2001:db8::1"), 2u);
  ASSERT_TRUE(make(kToken, 100 * kDay));  // a repeated request
  EXPECT_EQ(use("10.1.0.2"), 0u);
  EXPECT_EQ(shard.ask(ListJoinTokens{})->shared.at(0).enrolled, 2u);
  EXPECT_EQ(shard.ask(ListClients{})->clients.at(0).host, "h (10.1.0.1)");
  EXPECT_EQ(code_of(make({std::byte{2}}, 60, {})), Errc::invalid_argument);
  EXPECT_EQ(code_of(make({std::byte{2}}, 60, {"10.1.0.0/33"})), Errc::invalid_argument);
}

TEST_F(SharedClients, a_reboot_keeps_the_client_its_rights_and_its_revocation) {
  ASSERT_EQ(use("10.1.0.1"), 1u);
  ASSERT_TRUE(shard.run(SetClientRights{1, "name=gpu&ro"}));
  EXPECT_EQ(use("::ffff:10.1.0.1"), 1u);
  EXPECT_EQ(shard.run(UseSharedToken{kToken, "10.1.0.1", "h"})->rights, "name=gpu&ro");
  EXPECT_EQ(use("10.1.0.2"), 2u);
  revoke(1);
  EXPECT_EQ(use("10.1.0.1"), 0u);
  EXPECT_EQ(use("10.1.0.3"), 0u);
  EXPECT_EQ(use("10.1.0.2"), 2u);
  EXPECT_EQ(end_of_shared_token(shard.machine->reader(), 1), kStart + 100 * kDay);
}

TEST_F(SharedClients, the_request_of_older_releases_cannot_use_a_shared_token_but_can_cancel_it) {
  EXPECT_EQ(code_of(shard.run(UseToken{kToken, kToken, "h"})), Errc::access_denied);
  ASSERT_EQ(use("10.1.0.1"), 1u);
  EXPECT_EQ(shard.ask(ListJoinTokens{})->tokens.at(0).hash, kToken);
  ASSERT_TRUE(shard.run(CancelJoinToken{kToken}));
  EXPECT_EQ(use("10.1.0.1"), 0u);
  EXPECT_TRUE(shard.ask(ListJoinTokens{})->tokens.empty());
}

TEST_F(SharedClients, a_restore_leaves_out_the_token_and_its_addresses) {
  ASSERT_EQ(use("10.1.0.1"), 1u);
  int rows = 0;
  shard.machine->reader().scan("", "", [&rows](std::string_view key, std::string_view) {
    EXPECT_EQ(is_join_token({std::string(key), ""}), key.contains(as_text(kToken)));
    rows += key.contains(as_text(kToken)) ? 1 : 0;
    return true;
  });
  EXPECT_EQ(rows, 2);
}

TEST_F(SharedClients, an_expired_token_is_reported_until_it_is_cancelled_if_machines_rely_on_it) {
  const TokenHash brief = {std::byte{2}};
  ASSERT_TRUE(make(brief, kHour));
  ASSERT_EQ(use("10.1.0.1"), 1u);
  ASSERT_EQ(use("10.1.0.1", brief), 2u);
  EXPECT_EQ(expiring(Credential::join_token), "020000000000 (gpu);");
  pass(85 * kDay);
  EXPECT_EQ(expiring(Credential::join_token), "010000000000 (gpu);");
  pass(20 * kDay);
  EXPECT_EQ(use("10.1.0.1"), 0u);
  for (const u8 each : {3, 4}) ASSERT_TRUE(make({std::byte{each}}, 200 * kDay));
  EXPECT_EQ(shard.ask(ListJoinTokens{})->shared.size(), 3u);
  EXPECT_EQ(expiring(Credential::join_token), "010000000000 (gpu)*;");
  ASSERT_TRUE(shard.run(CancelJoinToken{kToken}));
  EXPECT_EQ(expiring(Credential::join_token), "030000000000 (gpu);");
}

TEST_F(SharedClients, a_certificate_is_due_until_it_is_renewed_or_revoked) {
  for (const u8 each : {1, 2, 3}) report(enrol_alone(each), kStart + (90 + each) * kDay);
  EXPECT_EQ(expiring(Credential::client_certificate), "1 (web on h);");
  pass(78 * kDay);
  EXPECT_EQ(expiring(Credential::client_certificate), "1 (web on h)*;2 (web on h)*;");
  report(1, now() + 90 * kDay);
  revoke(2);
  EXPECT_EQ(expiring(Credential::client_certificate), "3 (web on h);");
}

TEST_F(SharedClients, holders_that_are_gone_raise_nothing) {
  report(use("10.1.0.1"), kStart + 90 * kDay);
  pass(80 * kDay);
  EXPECT_EQ(expiring(Credential::client_certificate), "");
  report(1, kStart + 90 * kDay);
  ASSERT_TRUE(shard.run(ReportExpiries{0, "web", {{Credential::server_certificate, "web", 0, now() - 1}}}));
  pass(2 * kHour);
  EXPECT_EQ(expiring(Credential::client_certificate), "1 (gpu on h (10.1.0.1))*;");
  EXPECT_EQ(expiring(Credential::server_certificate), "web*;");
  pass(kHour + 1);
  EXPECT_EQ(expiring(Credential::client_certificate) + expiring(Credential::server_certificate), "");
}

TEST_F(SharedClients, a_client_reports_only_its_own_certificate) {
  const net::Subject client{.kind = net::Subject::Kind::client, .client = 7, .rights = "name=a&ro"};
  const ReportExpiries forged{0, "web", {{Credential::server_certificate, "web", 0, 1}}};
  cluster::ShardRequest request{ShardId{0}, ReportExpiries::kKind, {}, wire::encode(forged)};
  ASSERT_TRUE(check_rights(client, shard.table, request));
  EXPECT_EQ(wire::decode<ReportExpiries>(request.body)->client, 7u);
  EXPECT_EQ(code_of(shard.run(*wire::decode<ReportExpiries>(request.body))), Errc::invalid_argument);
  for (const u16 kind :
       {MakeSharedToken::kKind, UseSharedToken::kKind, RevokeClients::kKind, ListExpiries::kKind})
    EXPECT_EQ(shard.table.use_by_clients(kind), ClientUse::nothing) << kind;
}

TEST(Golden, Credentials) {
  wire::GoldenLines lines("credentials.txt");
  lines.check<SharedToken>("SharedToken");
  lines.check<MakeSharedToken>("MakeSharedToken");
  lines.check<UseSharedToken>("UseSharedToken");
  lines.check<RevokeClients>("RevokeClients");
  lines.check<ExpiryRow>("ExpiryRow");
  lines.check<ReportExpiries>("ReportExpiries");
  lines.check_with_reply<ListExpiries>("ListExpiries");
}

}  // namespace credentials_test
}  // namespace claudefs::meta::testing
