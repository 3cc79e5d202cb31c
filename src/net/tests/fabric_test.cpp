// Calls over the simulated fabric.
#include "sim/fabric.h"

#include "net/detail/fabric_messages.h"
#include "net/tests/rpc_fixture.h"
#include "net/transfer.h"
#include "sim/run.h"
#include "wire/tests/golden.h"

namespace claudefs::net::test {
namespace {

constexpr u32 kAlways = 1'000'000;
constexpr u64 kStripBytes = 100'000;

// Stores its payload. Without one, it returns the strip.
struct MoveStrip {
  static constexpr u16 kMethod = 9;
  using Reply = Empty;
  bool refuse = false;
  static u64 bulk_bytes(const Buffer& /*payload*/) { return kStripBytes; }
  static auto fields(auto& self) { return field_list(self.refuse); }
};

struct FabricCalls : ::testing::Test {
  FabricCalls() {
    service.methods.on<MoveStrip>(std::bind_front(&FabricCalls::serve, this));
    service.methods.add(10, {}, Subject::Kind::node);
    sim::attach_fabric(near, fabric);
    client = Client::create(near, identity(0));
    restart_server(fabric);
  }
  void restart_server(std::shared_ptr<sim::FabricSwitch> with) {
    far.crash();
    server.reset();
    far.restart();
    sim::attach_fabric(far, std::move(with));
    server = Server::start(far, "far:1", identity(7), service.methods).value();
  }
  Task<Result<TypedReply<Empty>>> serve(MoveStrip message, Request request) {
    if (message.refuse) co_return fail(Errc::no_space, "full");
    if (disk_time != 0s) co_await far.executor().sleep(disk_time);
    if (request.payload.empty()) co_return TypedReply<Empty>{{}, strip};
    EXPECT_TRUE(request.payload == strip);
    ++stored;
    co_return TypedReply<Empty>();
  }
  Result<TypedReply<Empty>> send(MoveStrip message, Buffer payload, runtime::Duration timeout = 5s) {
    return sim::run(world, near, transfer(*client, "far:1", message, timeout, std::move(payload))).value();
  }
  // Expects success. True if the bytes took the fabric.
  bool move(bool write) {
    const u64 before = caller.sent_bytes + caller.received_bytes, stored_before = stored;
    const auto reply = send({}, write ? strip : Buffer());
    EXPECT_TRUE(reply && (write || reply->payload == strip));
    EXPECT_EQ(stored - stored_before, write ? 1u : 0u);
    return caller.sent_bytes + caller.received_bytes - before >= kStripBytes;
  }
  void connect() {
    for (int i = 0; i < 4; ++i) {
      (void)send({}, {});
      world.run_for(61s);
    }
  }

  const Buffer strip = pattern(kStripBytes);
  sim::World world{1};
  sim::Node& near = world.add_node("near");
  sim::Node& far = world.add_node("far");
  runtime::Transport& caller = runtime::transport_of(near);
  runtime::Transport& callee = runtime::transport_of(far);
  const std::shared_ptr<sim::FabricSwitch> fabric = std::make_shared<sim::FabricSwitch>();
  Service service{far};
  std::unique_ptr<Server> server;
  std::unique_ptr<Client> client;
  u64 stored = 0;
  runtime::Duration disk_time{};
};

TEST_F(FabricCalls, PayloadsBypassTheConnectionAndKeysEndWithTheCall) {
  connect();
  const Stats before = client->stats();
  EXPECT_TRUE(move(true));
  EXPECT_EQ(send({.refuse = true}, strip).error().code, Errc::no_space);
  EXPECT_TRUE(move(false));
  EXPECT_LT(client->stats().bytes_sent - before.bytes_sent, 1000u);
  EXPECT_LT(client->stats().bytes_received - before.bytes_received, 1000u);
  EXPECT_EQ(fabric->valid_keys, 0u);
}

TEST_F(FabricCalls, ContentIsReadableOnlyIfBothEndsAllowIt) {
  for (unsigned allowed = 0; allowed < 4; ++allowed) {
    caller.options.encrypt = (allowed & 1) == 0;
    callee.options.encrypt = (allowed & 2) == 0;
    restart_server(fabric);
    connect();
    int readable = 0;
    fabric->tap = [&](ByteSpan bytes) { readable += as_text(bytes) == strip.text() ? 1 : 0; };
    EXPECT_TRUE(move(true) && move(false));
    EXPECT_EQ(readable, allowed == 3 ? 2 : 0);
    fabric->tap = {};
  }
}

TEST_F(FabricCalls, EachFaultFallsBackWithinTheCallAndTheServerKnowsTheCause) {
  const std::vector<std::pair<sim::FabricFaults, std::string>> cases = {
      {{.lost = kAlways}, "timed out"},
      {{.corrupted = kAlways}, "authentication"},
      {{.registration_error = kAlways}, "register memory"}};
  for (const bool encrypt : {true, false})
    for (const auto& [faults, cause] : cases)
      for (const bool write : {true, false}) {
        caller.options.encrypt = callee.options.encrypt = encrypt;
        connect();
        ASSERT_TRUE(move(write));
        callee.last_failure.clear();
        fabric->faults = faults;
        EXPECT_FALSE(move(write));
        world.run_for(1s);
        EXPECT_TRUE(callee.last_failure.contains(cause)) << callee.last_failure;
        EXPECT_EQ(fabric->valid_keys + caller.links + callee.links, 0u);
        fabric->faults = {};
      }
  EXPECT_EQ(caller.fallbacks, 12u);
}

TEST_F(FabricCalls, ALateTransferChangesNoReply) {
  for (int round = 0; round < 5; ++round) {
    connect();
    fabric->faults.late = kAlways;
    const Buffer first = send({}, {}).value().payload;
    fabric->faults = {};
    const Buffer second = send({}, {}).value().payload;
    world.run_for(30s);
    EXPECT_TRUE(first == strip && second == strip);
  }
  EXPECT_GT(caller.fallbacks, 0u);
}

TEST_F(FabricCalls, AFabricThatLosesEverythingDelaysNoCallAndIsRetriedRarely) {
  fabric->faults.lost = kAlways;
  for (int i = 0; i < 100; ++i) {
    const runtime::Instant began = world.now();
    EXPECT_FALSE(move(true));
    EXPECT_LT(world.now() - began, 100ms);
    world.run_for(2s);
  }
  EXPECT_GE(caller.failures, 5u);
  EXPECT_LE(caller.failures, 9u);
  fabric->faults = {};
  connect();
  EXPECT_TRUE(move(true));
}

TEST_F(FabricCalls, ALinkEndsWithItsConnection) {
  connect();
  world.reset_connections("near", "far");
  world.run_for(1s);
  EXPECT_EQ(caller.links + callee.links, 0u);
  restart_server(nullptr);
  connect();
  EXPECT_FALSE(move(true));
  restart_server(fabric);
  connect();
  EXPECT_TRUE(move(true));
  EXPECT_EQ(caller.failures, 0u);
}

TEST_F(FabricCalls, ASlowDiskIsNoFailureOfTheFabric) {
  connect();
  disk_time = 1s;
  const runtime::Instant began = world.now();
  EXPECT_EQ(send({}, {}, 200ms).error().code, Errc::timed_out);
  EXPECT_LT(world.now() - began, 300ms);
  disk_time = 0s;
  world.run_for(1s);
  EXPECT_EQ(fabric->valid_keys + caller.failures + callee.failures, 0u);
  EXPECT_TRUE(move(false));
}

TEST_F(FabricCalls, AnOverdueReadSendsLaterCallsOverTcp) {
  connect();
  fabric->faults.lost = kAlways;
  EXPECT_EQ(send({}, {}, 200ms).error().code, Errc::timed_out);
  EXPECT_TRUE(send({}, {}, 200ms));
  world.run_for(5s);
  EXPECT_EQ(fabric->valid_keys + caller.links, 0u);
  EXPECT_EQ(callee.failures, 1u);
}

TEST_F(FabricCalls, AServerKnowsAClientsUnusedPathsWhileItIsConnected) {
  caller.fabric.reset();
  caller.unused = {.process = "a mount", .rdma = "no\033library", .kernel_tls = "no module"};
  client = Client::create(near, identity(0));
  connect();
  ASSERT_EQ(callee.client_reports.size(), 1u);
  EXPECT_EQ(callee.client_reports.begin()->second,
            "a mount on near does not use RDMA: no?library; nor kernel TLS: no module");
  world.reset_connections("near", "far");
  world.run_for(1s);
  EXPECT_TRUE(callee.client_reports.empty());
  connect();
  EXPECT_EQ(callee.client_reports.size(), 1u);
}

TEST_F(FabricCalls, ANodeWithoutRdmaReportsOnlyClientsThatRequestedIt) {
  for (const bool requested : {false, true}) {
    caller.unused = {.process = "a mount", .rdma_requested = requested};
    restart_server(nullptr);
    connect();
    EXPECT_EQ(callee.client_reports.size(), requested ? 1u : 0u);
  }
}

TEST_F(FabricCalls, TheWrapperGrantsNothing) {
  connect();
  const auto ask = [&](const detail::FabricCall& message) {
    return sim::run(world, near, call(*client, "far:1", message, 5s)).value();
  };
  EXPECT_EQ(ask({.method = 10}).error().code, Errc::access_denied);
  EXPECT_EQ(ask({.method = detail::FabricCall::kMethod}).error().code, Errc::unsupported);
  EXPECT_EQ(ask({.source = {.length = 1U << 30}}).error().code, Errc::too_big);
  EXPECT_FALSE(ask({.token = 1}).value().message.handled);
}

TEST(FabricMessages, KeepTheirEncoding) {
  wire::GoldenLines lines("fabric.txt");
  lines.check_with_reply<detail::OpenFabric>("OpenFabric");
  lines.check_with_reply<detail::FabricCall>("FabricCall");
  lines.check<detail::CloseFabric>("CloseFabric");
  lines.check<detail::ReportUnusedPaths>("ReportUnusedPaths");
}

}  // namespace
}  // namespace claudefs::net::test
