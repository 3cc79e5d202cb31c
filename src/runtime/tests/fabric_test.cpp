// libfabric's tcp provider on the loopback interface, or its verbs provider on $CLAUDEFS_TEST_RDMA_ADDRESS.
#include <gtest/gtest.h>

#include "runtime/deadline.h"
#include "runtime/reactor.h"
#include "runtime/transport.h"

namespace claudefs::runtime {
namespace {

struct FabricLinks : ::testing::TestWithParam<bool> {
  struct Ends {
    std::shared_ptr<FabricLink> server, client;
  };
  void SetUp() override {
    const char* const address = std::getenv("CLAUDEFS_TEST_RDMA_ADDRESS");
    open_transport(env, {.mode = "rdma", .provider = address != nullptr ? "verbs" : "tcp"});
    ASSERT_TRUE(transport.fabric) << transport.why_off;
    auto opened = transport.fabric->listen(address != nullptr ? address : "127.0.0.1:0");
    ASSERT_TRUE(opened) << opened.error().text;
    listener = std::move(*opened);
  }
  template <class T>
  Task<void> keep(Task<Result<T>> task, Result<T>* out) {
    *out = co_await with_deadline(env.executor(), env.now() + 60s, std::move(task));
  }
  template <class T>
  Result<T> run(Task<Result<T>> task) {
    Result<T> out;
    reactor->run(keep(std::move(task), &out));
    if (!out) EXPECT_NE(out.error().code, Errc::timed_out);
    return out;
  }
  Ends connect() {
    return {listener->expect(1), run(transport.fabric->connect(listener->address(), 1)).value()};
  }
  Task<void> write(FabricLink* link, RemoteBuffer to) const { (void)co_await link->write(content, to); }

  const std::unique_ptr<Reactor> reactor = Reactor::create({.io_uring = GetParam()}).value();
  Env& env = reactor->env();
  Transport& transport = transport_of(env);
  std::unique_ptr<FabricListener> listener;
  const Buffer content = Buffer::adopt(std::string(1_MiB, 'x'));
  const Buffer sink = Buffer::zeros(content.size());
};

TEST_P(FabricLinks, AKeyWorksUntilItsRelease) {
  const Ends ends = connect();
  const auto target = run(ends.client->expose(sink, RemoteAccess::write)).value();
  EXPECT_TRUE(run(ends.server->write(content, target->remote())));
  EXPECT_TRUE(sink == content);
  const auto source = run(ends.client->expose(content, RemoteAccess::read)).value();
  const RemoteBuffer remote = source->remote();
  EXPECT_TRUE(run(ends.server->read(remote)).value() == content);
  reactor->run(source->release());
  EXPECT_FALSE(run(ends.server->read(remote)));
}

TEST_P(FabricLinks, AKeyHoldsForOneLinkRangeAndDirection) {
  const Ends first = connect(), second = connect(), third = connect();
  const auto region = run(first.client->expose(sink, RemoteAccess::read)).value();
  EXPECT_FALSE(run(second.server->read(region->remote())));
  EXPECT_FALSE(run(first.server->write(content, region->remote())));
  const auto part = run(third.client->expose(sink.slice(0, 5000), RemoteAccess::write)).value();
  EXPECT_FALSE(run(third.server->write(content.slice(0, 5001), part->remote())));
  EXPECT_EQ(sink.data()[5000], std::byte{0});
}

TEST_P(FabricLinks, NothingLandsInAnAbandonedRegion) {
  const Ends ends = connect();
  auto region = run(ends.client->expose(sink, RemoteAccess::write)).value();
  Scope scope(env.executor());
  for (int i = 0; i < 40; ++i) scope.spawn(write(ends.server.get(), region->remote()));
  reactor->run(write(ends.server.get(), region->remote()));
  for (int i = 0; i < 8; ++i) scope.spawn(write(ends.server.get(), region->remote()));
  region.reset();
  std::memset(Buffer(sink).data(), 0, sink.size());
  reactor->run(scope.join());
  EXPECT_TRUE(ends.server->is_closed());
  EXPECT_TRUE(sink == Buffer::zeros(sink.size()));
}

TEST_P(FabricLinks, ATokenAdmitsOnePeer) {
  const Ends ends = connect();
  EXPECT_FALSE(run(transport.fabric->connect(listener->address(), 1)));
  EXPECT_FALSE(run(transport.fabric->connect(listener->address(), 2)));
  EXPECT_FALSE(ends.server->is_closed());
}

INSTANTIATE_TEST_SUITE_P(Loops, FabricLinks, ::testing::Bool());

}  // namespace
}  // namespace claudefs::runtime
