// Goal: further reactors serve concurrent readers, and the kernel sees the order of one reactor.
// Method: a device in memory that every reactor can open, over a cluster with a second client.
#include <fcntl.h>

#include "access/fuse/detail/newer.h"
#include "access/fuse/session.h"
#include "access/fuse/tests/session_fixture.h"
#include "base/tests/with_mutant.h"
#include "client/tests/leases_fixture.h"
#include "runtime/queued_device.h"
#include "runtime/reactors.h"
#include "runtime/shared_device.h"

namespace claudefs::access::fuse {
namespace {

struct SharedQueues {
  unsigned refusing = 0;                                 // this reactor has no room for queues
  std::map<unsigned, std::function<void(Buffer)>> take;  // by the reactor that serves them
  std::map<u64, unsigned> answered_by;
};

// It polls, because a Condition belongs to one reactor.
class SharedFakeDevice final : public testing::FakeDevice,
                               public runtime::SharedDevice,
                               public runtime::QueuedDevice {
 public:
  SharedFakeDevice(testing::Wire& wire, SharedQueues& queues, runtime::Env& env)
      : FakeDevice(wire), wire_(wire), queues_(queues), env_(env) {}
  runtime::Task<Result<void>> write(std::vector<Buffer> pieces) override {
    queues_.answered_by[Answer{0, std::string(pieces[0].text())}.as<fuse_out_header>().unique] = reactor();
    return FakeDevice::write(std::move(pieces));
  }
  Result<void> prepare_queues(std::size_t) override {
    if (reactor() != 0 && reactor() == queues_.refusing) return fail(Errc::unsupported, "no room");
    return {};
  }
  runtime::Task<Result<void>> open_queues(std::function<void(Buffer)> take) override {
    queues_.take[reactor()] = std::move(take);
    co_return Result<void>();
  }
  runtime::Task<Result<std::size_t>> read(MutableByteSpan into) override {
    while (!wire_.closed && !paused_) {
      if (const std::size_t size = read_now(into)) co_return size;
      co_await env_.executor().sleep(1ms);
    }
    co_return fail(wire_.closed ? Errc::connection_lost : Errc::cancelled);
  }
  std::size_t read_now(MutableByteSpan into) override {
    if (wire_.requests.empty() || paused_) return 0;
    const std::size_t size = wire_.requests.front().copy(reinterpret_cast<char*>(into.data()), into.size());
    wire_.requests.pop_front();
    return size;
  }
  void pause() override { paused_ = true; }
  void resume() override { paused_ = false; }
  Opener opener() override {
    return [wire = &wire_, queues = &queues_](runtime::Env& env) {
      return std::make_unique<SharedFakeDevice>(*wire, *queues, env);
    };
  }
  void choose_queues(std::vector<unsigned>, unsigned) override {}
  void submit_answers() override {}

 private:
  unsigned reactor() const { return runtime::reactors_of(env_).own_index(); }
  testing::Wire& wire_;
  SharedQueues& queues_;
  runtime::Env& env_;
  bool paused_ = false;
};

class Spread : public client::testing::LeasesTest {
 protected:
  static constexpr u32 kFiles = 8;
  void SetUp() override {
    a.node.set_reactors(4);
    for (u32 i = 0; i < kFiles; ++i) {
      const client::Opened made = create(b, std::to_string(i));
      ASSERT_TRUE(write(b, made.handle, 0, "content " + std::to_string(i)));
      ASSERT_TRUE(cluster.run(b, b.fs->release(made.handle)));
      nodes.push_back(made.inode.id.value);
    }
    session = FuseSession::create(a.node, std::make_unique<SharedFakeDevice>(wire, queues, a.node), *a.fs,
                                  {.kernel_checks_permissions = true});
    scope.spawn(serve());
    const fuse_init_in init{.major = 7, .minor = 45, .flags = detail::kInitExtended, .flags2 = offered};
    ASSERT_EQ(ask(FUSE_INIT, 0, bytes_of(init)).error, 0);
    cluster.world.run_for(20ms);
  }
  void TearDown() override {
    wire.unmount();
    EXPECT_TRUE(cluster.world.run_until([&] { return scope.running() == 0; }, 1min));
    session.reset();
    cluster.world.run_for(1s);
  }
  runtime::Task<void> serve() { EXPECT_TRUE(co_await session->run()); }

  u64 post(u32 opcode, u64 node, const std::string& body) {
    const fuse_in_header header{.len = static_cast<u32>(sizeof header + body.size()),
                                .opcode = opcode,
                                .unique = last_unique += 2,
                                .nodeid = node,
                                .pid = takes_turns ? ++thread : thread};
    if (queue)
      runtime::reactors_of(a.node).at(*queue)->executor().post_remote(
          [take = queues.take.at(*queue), packet = Buffer::adopt(bytes_of(header) + body)] { take(packet); });
    else
      wire.post(bytes_of(header) + body);
    return header.unique;
  }
  Answer ask(u32 opcode, u64 node, const std::string& body) {
    const u64 unique = post(opcode, node, body);
    EXPECT_TRUE(cluster.world.run_until([&] { return wire.answers.contains(unique); }, 1min));
    return wire.answers[unique];
  }
  u64 open_node(u64 node) { return ask(FUSE_OPEN, node, bytes_of(fuse_open_in{})).as<fuse_open_out>().fh; }
  std::string cat(u32 file) {
    const u64 node = ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(std::to_string(file))).as<fuse_entry_out>().nodeid;
    const u64 handle = open_node(node);
    std::string text = ask(FUSE_READ, node, bytes_of(fuse_read_in{.fh = handle, .size = 4096})).body;
    EXPECT_EQ(ask(FUSE_FLUSH, node, bytes_of(fuse_flush_in{.fh = handle})).error, 0);
    EXPECT_EQ(ask(FUSE_RELEASE, node, bytes_of(fuse_release_in{.fh = handle})).error, 0);
    return text;
  }
  // Returns how many of the requests were answered from loans.
  u64 read_all(u32 times) {
    const u64 before = session->stats().lent;
    for (u32 i = 0; i < times * kFiles; ++i)
      EXPECT_EQ(cat(i % kFiles), "content " + std::to_string(i % kFiles));
    cluster.world.run_for(20ms);
    return session->stats().lent - before;
  }

  testing::Wire wire{a.node.executor()};
  SharedQueues queues;
  u32 offered = 0;
  std::optional<unsigned> queue;  // the reactor whose queue gets the requests
  std::unique_ptr<FuseSession> session;
  runtime::Scope scope{a.node.executor()};
  std::vector<u64> nodes;
  u64 last_unique = 0;
  u32 thread = 100;
  bool takes_turns = true;
};

TEST_F(Spread, OneThreadIsServedByTheMainReactor) {
  takes_turns = false;
  EXPECT_EQ(read_all(16), 0u);
}

TEST_F(Spread, ManyThreadsAreServedByTheOthersUntilLoansDoNotHelp) {
  read_all(10);
  EXPECT_EQ(read_all(2), 2 * kFiles * 5);
  EXPECT_EQ(a.fs->open_files(), 0u);
  ASSERT_TRUE(write(b, open(b, InodeId{nodes[3]}, client::testing::writing()), 0, "changed"));
  EXPECT_EQ(cat(3), "changed 3");
  ASSERT_TRUE(write(b, open(b, InodeId{nodes[3]}, client::testing::writing()), 0, "content"));
  for (int i = 0; i < 520; ++i) ask(FUSE_STATFS, FUSE_ROOT_ID, "");
  EXPECT_EQ(read_all(1), 0u);
}

TEST_F(Spread, AHandoverHasTheLookupsAndOpensOfAllReactors) {
  read_all(12);
  open_node(nodes[0]);
  ASSERT_TRUE(cluster.run(a, session->hand_over()));
  EXPECT_EQ(session->stats().known_inodes, kFiles);
  EXPECT_EQ(a.fs->open_files(), 1u);
  post(FUSE_STATFS, FUSE_ROOT_ID, "");
  cluster.world.run_for(1s);
  EXPECT_EQ(wire.requests.size(), 1u);
  session->take_back();
  read_all(10);
  EXPECT_GT(read_all(1), 0u);
}

TEST_F(Spread, ARenameThatLostRestartsAlthoughAnotherThreadFoundItsTarget) {
  read_all(10);
  takes_turns = false;
  thread = 1;
  ASSERT_EQ(ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("0")).error, 0);
  ASSERT_TRUE(cluster.run(a, a.fs->rename({meta::kRootInode, "0", meta::kRootInode, "moved"})));
  cluster.world.run_for(2s);
  thread = 2;
  ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("0"));
  for (int i = 0; i < 3; ++i) ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("moved"));
  cluster.world.run_for(20ms);
  const u64 lent = session->stats().lent;
  thread = 1;
  ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("moved"));
  cluster.world.run_for(20ms);
  EXPECT_EQ(session->stats().lent, lent);
}

TEST_F(Spread, ARecallAndItsNoticesWaitForAReplyOnAnotherReactor) {
  const client::HandleId writer = open(b, InodeId{nodes[0]}, client::testing::writing());
  ASSERT_TRUE(write(b, writer, 128_KiB, "end"));
  ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("0"));
  const u64 handle = open_node(nodes[0]);
  cluster.world.run_for(1s);
  wire.notices.clear();
  for (unsigned reactor = 1; reactor < 4; ++reactor) a.node.block_reactor(reactor, 2s);
  const u64 read = post(FUSE_READ, nodes[0], bytes_of(fuse_read_in{.fh = handle, .size = 128_KiB}));
  cluster.world.run_for(100ms);
  ASSERT_FALSE(wire.answers.contains(read));
  ASSERT_TRUE(write(b, writer, 0, "new"));
  EXPECT_TRUE(wire.answers.contains(read));
  EXPECT_FALSE(wire.notices.empty());
}

class SpreadQueues : public Spread {
 protected:
  SpreadQueues() {
    offered = detail::kOverUring;
    queues.refusing = 3;
  }
};

TEST_F(SpreadQueues, EachReactorAnswersItsOwnAndTheMainOneThoseWithoutAnother) {
  EXPECT_TRUE(session->stats().over_uring);
  EXPECT_FALSE(queues.take.contains(3));
  for (const unsigned reactor : {0u, 1u, 2u}) {
    queue = reactor;
    queues.answered_by.clear();
    EXPECT_EQ(read_all(1) != 0, reactor != 0);
    EXPECT_EQ(ask(FUSE_STATFS, FUSE_ROOT_ID, "").error, 0);
    for (const auto& [request, by] : queues.answered_by) EXPECT_EQ(by, reactor);
  }
}

}  // namespace
}  // namespace claudefs::access::fuse
