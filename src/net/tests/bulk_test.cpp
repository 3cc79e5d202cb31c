// Bulk calls over real TCP, TLS and threads.
#include "net/server_control.h"
#include "net/tests/reactor_servers.h"
#include "runtime/reactor.h"

namespace claudefs::net::test {
namespace {

struct BulkEcho : Echo {
  static u64 bulk_bytes(const Buffer& payload) { return payload.size(); }
};

struct BulkCalls : ::testing::TestWithParam<std::tuple<Identity::Tls, bool>> {
  Identity self(u16 node) const {
    Identity out = identity(node);
    out.tls = std::get<0>(GetParam());
    return out;
  }
  Task<void> echo(std::size_t bytes, int times) {
    for (const Buffer sent = content.slice(bytes % 97, bytes); times != 0; --times) {
      const auto reply = co_await call(*client, address, BulkEcho(), 60s, sent);
      if (reply) EXPECT_TRUE(reply->payload == sent);
      if (!reply) EXPECT_TRUE(is_retryable(reply.error().code)) << reply.error().to_string();
      failures += reply ? 0 : 1;
    }
  }
  Task<void> burst() {
    runtime::Scope calls(env.executor());
    for (std::size_t i = 0; i < 8; ++i) calls.spawn(echo(kBulkBytes + i * 100'003, 3));
    co_await calls.join();
  }
  Task<void> until_all_connections_are_open() {
    for (int round = 0; round < 1000 && client->stats().connections_open < 2; ++round) {
      co_await burst();
      co_await env.executor().sleep(5ms);
    }
    EXPECT_EQ(client->stats().connections_open, 2u);
  }
  Task<void> restart_server_during_a_burst() {
    runtime::Scope calls(env.executor());
    calls.spawn(burst());
    co_await stop();
    co_await calls.join();
    co_await start(address);
  }
  Task<void> start(std::string at) { EXPECT_TRUE(co_await servers.start(std::move(at))); }
  Task<void> stop() { EXPECT_TRUE(co_await servers.stop()); }
  void SetUp() override { reactor->run(start("127.0.0.1:0")); }
  void TearDown() override { reactor->run(stop()); }

  const Buffer content = pattern(1 << 20);
  const std::unique_ptr<runtime::Reactor> reactor =
      runtime::Reactor::create({.io_uring = std::get<1>(GetParam()), .reactors = 4}).value();
  runtime::Env& env = reactor->env();
  ReactorServers servers{env, self(7)};
  const std::string& address = servers.address;
  std::unique_ptr<Client> client = Client::create(env, self(3));
  int failures = 0;
};

TEST_P(BulkCalls, OnlyLargeOnesTakeBulkConnections) {
  reactor->run(echo(kBulkBytes - 1, 5));
  EXPECT_EQ(client->stats().connections_made, 1u);
  reactor->run(until_all_connections_are_open());
  const u64 before = client->stats().bulk_bytes;
  reactor->run(echo(500'000, 1));
  EXPECT_GE(client->stats().bulk_bytes - before, 1'000'000u);
  EXPECT_EQ(connections_of(*servers.parts[0]->server).size(), 1u);
  EXPECT_EQ(failures, 0);
}

TEST_P(BulkCalls, FailRetryablyAndContinueAfterARestart) {
  reactor->run(until_all_connections_are_open());
  reactor->run(restart_server_during_a_burst());
  EXPECT_GT(failures, 0);
  reactor->run(until_all_connections_are_open());
  failures = 0;
  reactor->run(burst());
  EXPECT_EQ(failures, 0);
}

TEST_P(BulkCalls, AnAbandonedCallDoesNotDisturbOthers) {
  reactor->run(until_all_connections_are_open());
  runtime::Scope(env.executor()).spawn(burst());
  reactor->run(burst());
  EXPECT_EQ(failures, 0);
}

INSTANTIATE_TEST_SUITE_P(Transports, BulkCalls,
                         ::testing::Combine(::testing::Values(Identity::Tls::off, Identity::Tls::required),
                                            ::testing::Bool()));

}  // namespace
}  // namespace claudefs::net::test
