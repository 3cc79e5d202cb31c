// Goal: no call gets from one beginning of a cluster to another. Method: real loopback TCP.
#include "net/birth.h"

#include <set>

#include "net/tests/rpc_fixture.h"
#include "runtime/reactor.h"

namespace claudefs::net::test {
namespace birth_test {

constexpr Birth kMay{u64{1'777'777'777} << 24};
constexpr Birth kJune{u64{1'780'777'777} << 24};

// The server is node 7, and the caller node 3 or a client.
struct Births : ::testing::Test {
  Births() : reactor(runtime::Reactor::create().value()), service(reactor->env()) {
    server = Server::start(reactor->env(), "127.0.0.1:0", node(7, &of_server), service.methods).value();
  }
  ~Births() override {
    if (caller) reactor->run(caller->stop());
    reactor->run(server->stop());
  }
  Identity node(u16 number, const Birth* birth) {
    Identity out = identity(number);
    out.birth = [birth] { return *birth; };
    out.met_stranger = [this](NodeId stranger) { strangers.insert(stranger.value); };
    return out;
  }
  void call_as(Identity who) { caller = Client::create(reactor->env(), std::move(who)); }
  // The first try may meet a connection that has just lost its welcome.
  Task<void> echo_twice(std::string address, Result<void>* outcome) {
    (void)co_await call(*caller, address, Echo{"x"}, 5s).result();
    co_await reactor->env().executor().sleep(20ms);
    const auto reply = co_await call(*caller, address, Echo{"x"}, 5s).result();
    if (!reply) *outcome = fail(reply.error());
  }
  Result<void> echo(const Server& at) {
    Result<void> out;
    reactor->run(echo_twice(at.address(), &out));
    return out;
  }

  Birth of_server = Birth::none;
  Birth of_caller = Birth::none;
  std::set<u16> strangers;
  std::unique_ptr<runtime::Reactor> reactor;
  Service service;
  std::unique_ptr<Server> server;
  std::unique_ptr<Client> caller;
};

TEST_F(Births, NodesOfTwoBeginningsRefuseEachOther) {
  of_server = kMay;
  of_caller = Birth::first_release;
  call_as(node(3, &of_caller));
  const Result<void> done = echo(*server);
  ASSERT_FALSE(done.has_value());
  EXPECT_EQ(done.error().code, Errc::unavailable);
  EXPECT_TRUE(
      done.error().text.contains("node 7 is of the one that began at 2026-05-03 03:09:37 UTC, this "
                                 "process of the one that began under the first release"))
      << done.error().text;
  EXPECT_EQ(service.begun, 0u);
  EXPECT_EQ(strangers, (std::set<u16>{3, 7}));
}

TEST_F(Births, AConnectionFromBeforeTheBirthsDoesNotJoinThem) {
  call_as(node(3, &of_caller));
  EXPECT_TRUE(echo(*server).has_value());
  of_server = kMay;
  of_caller = kJune;
  EXPECT_FALSE(echo(*server).has_value());
  EXPECT_EQ(service.begun, 2u);
}

TEST_F(Births, ANodeThatTakesItsPeersBirthKeepsTheConnection) {
  of_server = kMay;
  call_as(node(3, &of_caller));
  EXPECT_TRUE(echo(*server).has_value());
  of_caller = kMay;
  EXPECT_TRUE(echo(*server).has_value());
  EXPECT_EQ(caller->stats().connections_made, 1u);
}

TEST_F(Births, AClientStaysWithTheFirstBirthThatItMeets) {
  call_as(identity(0));
  EXPECT_TRUE(echo(*server).has_value());
  of_server = kMay;
  EXPECT_TRUE(echo(*server).has_value());
  const auto other = Server::start(reactor->env(), "127.0.0.1:0", node(8, &kJune), service.methods).value();
  const Result<void> done = echo(*other);
  reactor->run(other->stop());
  ASSERT_FALSE(done.has_value());
  EXPECT_TRUE(done.error().text.contains("mount or start this again")) << done.error().text;
  EXPECT_TRUE(echo(*server).has_value());
  EXPECT_TRUE(strangers.empty());
}

}  // namespace birth_test
}  // namespace claudefs::net::test
