// Large disk transfers on the rings of I/O reactors. A pipe stands for a slow disk.
#include "runtime/detail/disk_queues.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <atomic>

#include "runtime/detail/descriptor.h"
#include "runtime/detail/reactor_set.h"
#include "runtime/disk_stats.h"
#include "runtime/tests/make_reactor.h"

namespace claudefs::runtime::detail {
namespace {

Task<Result<void>> write_and_compare(Env* env, File* file, u64 offset, u64 size) {
  Buffer bytes = Buffer::allocate(size, 4_KiB);
  Buffer back = Buffer::allocate(size, 4_KiB);
  env->random().fill_secret(bytes.mutable_span());
  co_await file->write_at(offset, std::vector(1, bytes));
  const std::size_t got = co_await file->read_at(offset, back.mutable_span());
  EXPECT_TRUE(got == size && back == bytes);
  co_return Result<void>();
}

Task<void> transfer_in_parallel(Env* env, u64 count, u64 size) {
  const std::string path = fmt::format("{}disk-queues-{}", ::testing::TempDir(), ::getpid());
  const auto file = (co_await env->disk().open(path, OpenMode::create_new)).value();
  const auto read_only = (co_await env->disk().open(path, OpenMode::read_only)).value();
  ::unlink(path.c_str());
  std::vector<Task<Result<void>>> transfers;
  for (u64 i = 0; i < count; ++i) transfers.push_back(write_and_compare(env, file.get(), i * size, size));
  for (const Result<void>& done : co_await join_all(env->executor(), std::move(transfers))) EXPECT_TRUE(done);
  const Result<void> refused = co_await read_only->write_at(1, std::vector(1, Buffer::zeros(size)));
  EXPECT_FALSE(refused);
}

TEST_BOTH_LOOPS(DiskOnReactors, OnlyLargeTransfersMoveAndOnlyFromThreeReactors) {
  for (const unsigned reactors : {2U, 3U})
    for (const bool device_queues : {false, true})
      for (const u64 size : {4_KiB, 64_KiB + 1, 512_KiB}) {
        const auto reactor = make_reactor({.device_queues = device_queues, .reactors = reactors});
        reactor->run(transfer_in_parallel(&reactor->env(), 8, size));
        const bool moves = reactors == 3 && size != 4_KiB && reactor->on_io_uring();
        EXPECT_EQ(io_reactor_bytes(reactor->env().disk()), moves ? 17 * size : 0);
      }
}

TEST(DiskOnReactors, MoreTransfersThanARingHolds) {
  const auto reactor = Reactor::create({.reactors = 3}).value();
  reactor->run(transfer_in_parallel(&reactor->env(), 1100, 64_KiB));
}

struct SlowDiskRead : ::testing::Test {
  void SetUp() override {
    if (!main->on_io_uring()) GTEST_SKIP() << "io_uring is refused";
    std::array<int, 2> ends{};
    ASSERT_EQ(::pipe2(ends.data(), O_CLOEXEC), 0);
    source = Descriptor(ends[0]);
    sink = Descriptor(ends[1]);
  }
  Task<void> read() {
    co_await queues.submit(DiskQueues::kMinBytes,
                           [this](io_uring_sqe* sqe) { io_uring_prep_read(sqe, source.get(), &byte, 1, 0); });
    resumed = true;
  }
  Task<void> write_on_main_ring() {
    co_await main->submit([this](io_uring_sqe* sqe) { io_uring_prep_write(sqe, sink.get(), "x", 1, 0); });
  }
  static Task<Result<void>> nothing() { co_return Result<void>(); }
  Task<void> visit_reactor(bool* done) {
    for (int turn = 0; turn < 3; ++turn) EXPECT_TRUE(co_await reactor->run(nothing()));
    *done = true;
  }
  // Both reactors have then handled all that was posted before.
  void settle() {
    bool done = false;
    Scope visit(*main);
    visit.spawn(visit_reactor(&done));
    main->run_until(done);
  }
  void complete() const { ASSERT_EQ(::write(sink.get(), "x", 1), 1); }

  std::atomic<bool> may_go_on = false;
  std::unique_ptr<UringLoop> main = UringLoop::create({}).value();
  ReactorSet set{*main, {.reactors = 2}};
  std::unique_ptr<IoThread> reactor = IoThread::start(set, 1, "reactor-1");
  DiskQueues queues{*main, 1, [this](unsigned) { return reactor.get(); }};
  Descriptor source, sink;
  char byte = 0;
  bool resumed = false;
  std::optional<Scope> scope{std::in_place, *main};
};

TEST_F(SlowDiskRead, IsWithdrawnBeforeItBegins) {
  reactor->executor().post_remote([this] { may_go_on.wait(false); });
  complete();
  scope->spawn(read());
  scope.reset();
  may_go_on = true;
  may_go_on.notify_one();
  settle();
  EXPECT_EQ(byte, 0);
}

TEST_F(SlowDiskRead, IsAwaitedOnceItHasBegunAlthoughItDependsOnTheMainRing) {
  scope->spawn(read());
  settle();
  Scope writer(*main);
  writer.spawn(write_on_main_ring());
  scope.reset();
  EXPECT_EQ(byte, 'x');
  settle();
  EXPECT_FALSE(resumed);
}

TEST_F(SlowDiskRead, EndsWithTheReactors) {
  scope->spawn(read());
  settle();
  reactor.reset();
  main.reset();
  scope.reset();
  complete();
  EXPECT_EQ(byte, 0);
}

TEST_F(SlowDiskRead, UsesTheMainRingIfNoReactorStarts) {
  reactor.reset();
  complete();
  scope->spawn(read());
  main->run_until(resumed);
  EXPECT_EQ(byte, 'x');
  EXPECT_EQ(queues.io_reactor_bytes(), 0U);
}

}  // namespace
}  // namespace claudefs::runtime::detail
