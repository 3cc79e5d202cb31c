// Goal: the session uses queues where the kernel and the device have them, and works without them elsewhere.
// Method: INIT and lookups through a device in memory that also has queues.
#include <gtest/gtest.h>

#include "access/fuse/detail/newer.h"
#include "access/fuse/session.h"
#include "access/fuse/tests/fake_device.h"
#include "client/tests/fake_cluster.h"
#include "runtime/queued_device.h"
#include "sim/run.h"

namespace claudefs::access::fuse {
namespace {

using namespace std::chrono_literals;

struct Queues {
  Result<void> prepared, opened;  // what the device says
  std::size_t bytes_max = 0;
  std::function<void(Buffer)> take;
};

class QueuedFakeDevice final : public testing::FakeDevice, public runtime::QueuedDevice {
 public:
  QueuedFakeDevice(testing::Wire& wire, Queues& queues) : FakeDevice(wire), queues_(queues) {}
  Result<void> prepare_queues(std::size_t bytes_max) override {
    queues_.bytes_max = bytes_max;
    return queues_.prepared;
  }
  runtime::Task<Result<void>> open_queues(std::function<void(Buffer)> take) override {
    queues_.take = std::move(take);
    co_return queues_.opened;
  }

 private:
  Queues& queues_;
};

class FuseQueuesTest : public ::testing::Test {
 protected:
  void mount(Uring uring) {
    fs_ = cluster_.mount(node_);
    ASSERT_TRUE(sim::run(world_, node_, fs_->start()).value());
    SessionOptions options;
    options.uring = uring;
    session_ = FuseSession::create(node_, std::make_unique<QueuedFakeDevice>(wire_, queues_), *fs_, options);
    scope_.spawn(serve());
  }
  void TearDown() override {
    wire_.unmount();
    EXPECT_TRUE(world_.run_until([&] { return ended_; }, 1min));
    EXPECT_TRUE(sim::run(world_, node_, fs_->stop()).has_value());
  }
  runtime::Task<void> serve() {
    (void)co_await session_->run().result();
    ended_ = true;
  }
  static std::string packet(u32 opcode, u64 unique, u64 node, const std::string& body) {
    fuse_in_header header{};
    header.opcode = opcode;
    header.unique = unique;
    header.nodeid = node;
    header.len = static_cast<u32>(sizeof(header) + body.size());
    return std::string(reinterpret_cast<const char*>(&header), sizeof(header)) + body;
  }
  // Returns whether the answer to INIT asks for queues.
  bool asks_for_queues(u32 minor, u32 flags2) {
    fuse_init_in in{};
    in.major = 7;
    in.minor = minor;
    in.flags = ~u32{0};
    in.flags2 = flags2;
    wire_.post(packet(FUSE_INIT, 2, 0, std::string(reinterpret_cast<const char*>(&in), sizeof(in))));
    EXPECT_TRUE(world_.run_until([&] { return wire_.answers.contains(2); }, 1min));
    const auto out = wire_.answers[2].as<fuse_init_out>();
    EXPECT_EQ((out.flags & detail::kInitExtended) != 0, out.flags2 != 0);
    world_.run_for(1ms);
    return (out.flags2 & detail::kOverUring) != 0;
  }
  bool answers_requests_of_the_device() {
    wire_.post(packet(FUSE_STATFS, 4, FUSE_ROOT_ID, ""));
    return world_.run_until([&] { return wire_.answers.contains(4); }, 1min) && wire_.answers[4].error == 0;
  }

  sim::World world_{12};
  sim::Node& node_ = world_.add_node("client");
  client::testing::FakeCluster cluster_{node_};
  std::unique_ptr<client::FileSystem> fs_;
  testing::Wire wire_{node_.executor()};
  Queues queues_;
  std::unique_ptr<FuseSession> session_;
  runtime::Scope scope_{node_.executor()};
  bool ended_ = false;
};

TEST_F(FuseQueuesTest, RequestsOfQueuesAndOfTheDeviceAreBothAnswered) {
  mount(Uring::automatic);
  EXPECT_TRUE(asks_for_queues(45, detail::kOverUring));
  EXPECT_EQ(queues_.bytes_max, SessionOptions().io_bytes_max);
  EXPECT_TRUE(session_->stats().over_uring);
  ASSERT_TRUE(queues_.take);
  queues_.take(Buffer::copy_of(packet(FUSE_STATFS, 6, FUSE_ROOT_ID, "")));
  EXPECT_TRUE(world_.run_until([&] { return wire_.answers.contains(6); }, 1min));
  EXPECT_TRUE(answers_requests_of_the_device());
}

TEST_F(FuseQueuesTest, AKernelThatOffersNoneIsNotAsked) {
  mount(Uring::on);
  EXPECT_FALSE(asks_for_queues(45, ~detail::kOverUring));
  EXPECT_EQ(queues_.bytes_max, 0u);
  EXPECT_TRUE(answers_requests_of_the_device());
}

TEST_F(FuseQueuesTest, AMountMayDoWithoutThem) {
  mount(Uring::off);
  EXPECT_FALSE(asks_for_queues(45, ~u32{0}));
  EXPECT_TRUE(answers_requests_of_the_device());
}

// After it was asked for queues, the kernel would wait for them.
TEST_F(FuseQueuesTest, ADeviceThatCannotHaveThemKeepsTheKernelFromBeingAsked) {
  queues_.prepared = fail(Errc::unsupported, "no room");
  mount(Uring::automatic);
  EXPECT_FALSE(asks_for_queues(45, ~u32{0}));
  EXPECT_FALSE(session_->stats().over_uring);
  EXPECT_TRUE(answers_requests_of_the_device());
}

TEST_F(FuseQueuesTest, WhereTheKernelRefusesThemTheDeviceGoesOn) {
  queues_.opened = fail(Errc::unsupported, "refused");
  mount(Uring::automatic);
  EXPECT_TRUE(asks_for_queues(45, ~u32{0}));
  EXPECT_FALSE(session_->stats().over_uring);
  EXPECT_TRUE(answers_requests_of_the_device());
}

}  // namespace
}  // namespace claudefs::access::fuse
