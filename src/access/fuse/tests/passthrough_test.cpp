// Goal: passthrough obeys the kernel's rules for open modes, and never serves a wrong copy. Method: a session
// on a simulated disk, for the orders of events and the faults that a real kernel does not give on demand.
#include "access/fuse/detail/newer.h"
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

struct FakeBackingFiles final : BackingFiles {
  explicit FakeBackingFiles(runtime::Env& e) : env(e) {}
  runtime::Task<Result<std::string>> acquire_directory() override {
    co_await env.disk().make_directory("/cache");
    co_return "/cache";
  }
  runtime::Task<Result<Backing>> open(std::string name) override {
    paths[++last_id] = "/cache/" + name;
    co_return Backing{last_id, 0};
  }
  void close(u32 id) override { EXPECT_EQ(paths.erase(id), 1u); }
  void report(const Result<void>& now) override { state = now; }

  runtime::Env& env;
  std::map<u32, std::string> paths;
  u32 last_id = 0;
  Result<void> state;
};

class PassthroughTest : public FuseSessionTest {
 protected:
  PassthroughTest() { passthrough_ = {.files = &files_, .max_bytes = 4_MiB, .close_to_open = true}; }

  void wait(runtime::Duration time = 10s) { world_.run_for(time); }
  PassthroughStats stats() { return session_->stats().passthrough.value(); }
  u64 find(const std::string& file) {
    return ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(file)).as<fuse_entry_out>().nodeid;
  }
  Answer try_open(u64 node, u32 flags) {
    return ask(FUSE_OPEN, node, bytes_of(fuse_open_in{.flags = flags}));
  }
  detail::BackedOpenOut open(u64 node, u32 flags = O_RDONLY) {
    const Answer answer = try_open(node, flags);
    EXPECT_EQ(answer.error, 0);
    return answer.as<detail::BackedOpenOut>();
  }
  void close(u64 node, u64 handle) { ask(FUSE_RELEASE, node, bytes_of(fuse_release_in{.fh = handle})); }
  u64 make(const std::string& file, u64 size = 5000) {
    const Created made = create(file);
    for (u64 at = 0; at < size; at += 1_MiB) write(made, at, std::string(std::min(size - at, 1_MiB), 'a'));
    close(made.node, made.handle);
    wait();
    return made.node;
  }
  u64 warm(u64 node) {
    close(node, open(node).fh);
    wait();
    return node;
  }

  FakeBackingFiles files_{node_};
};

TEST_F(PassthroughTest, OpensOfANodeAgreeOnTheirMode) {
  const u64 node = make("f");
  const auto first = open(node);
  wait();
  ASSERT_EQ(stats().files, 1u);
  const auto second = open(node);
  EXPECT_EQ(second.backing_id, 0u);
  close(node, first.fh);
  close(node, second.fh);
  const auto third = open(node), fourth = open(node);
  EXPECT_EQ(third.open_flags, detail::kOpenPassthrough);
  EXPECT_EQ(third.backing_id, fourth.backing_id);
  close(node, third.fh);
  EXPECT_TRUE(files_.paths.contains(fourth.backing_id));
  close(node, fourth.fh);
  EXPECT_TRUE(files_.paths.empty());
}

TEST_F(PassthroughTest, AWritersOnlyRetrySucceedsAlthoughAReaderComesFirst) {
  const u64 retired = warm(make("f"));
  ASSERT_NE(open(retired).backing_id, 0u);
  thread_ = 1;
  EXPECT_EQ(try_open(retired, O_RDWR).error, -ESTALE);
  const u64 current = find("f");
  EXPECT_NE(current, retired);
  thread_ = 2;
  open(current);
  thread_ = 1;
  EXPECT_EQ(open(current, O_RDWR).backing_id, 0u);
  const auto attributes = [&](u64 node) {
    return ask(FUSE_GETATTR, node, bytes_of(fuse_getattr_in{})).as<fuse_attr_out>();
  };
  EXPECT_EQ(attributes(retired).attr.ino, attributes(current).attr.ino);
  EXPECT_EQ(attributes(retired).attr_valid + attributes(retired).attr_valid_nsec, 0u);
}

TEST_F(PassthroughTest, AWriterThatStaysOnARetiredNodeIsDirectAndCanBeSynchronous) {
  const u64 node = warm(make("f"));
  open(node);
  ASSERT_EQ(try_open(node, O_WRONLY).error, -ESTALE);
  const auto writer = open(node, O_WRONLY);
  EXPECT_EQ(writer.open_flags, detail::kOpenPassthrough | FOPEN_DIRECT_IO);
  EXPECT_EQ(ask(FUSE_WRITE, node, bytes_of(fuse_write_in{.fh = writer.fh, .size = 1, .flags = O_DSYNC}) + "x")
                .error,
            0);
  EXPECT_EQ(fs_->dirty_bytes(), 0u);
}

TEST_F(PassthroughTest, CreateOfAnExistingFileGetsAnotherNode) {
  const u64 node = warm(make("f"));
  ASSERT_NE(open(node).backing_id, 0u);
  EXPECT_NE(create("f").node, node);
}

TEST_F(PassthroughTest, AWriterFindsANodeHoweverManyVersionsAreOpen) {
  make("f");
  for (int version = 0; version < 70; ++version) {
    if (open(warm(find("f"))).backing_id != 0) ASSERT_EQ(try_open(find("f"), O_RDWR).error, -ESTALE);
    const u64 node = find("f");
    const auto writer = open(node, O_RDWR);
    ASSERT_EQ(writer.backing_id, 0u);
    write({node, writer.fh}, 0, "x");
    close(node, writer.fh);
    wait();
  }
  EXPECT_EQ(stats().opens, 62u);
}

TEST_F(PassthroughTest, AFileThatChangesDuringItsCopyIsNotKept) {
  const u64 node = make("f", 3_MiB);
  const auto writer = open(node, O_RDWR);
  cluster_.chunks->delay = 1s;
  open(node);
  wait(500ms);
  write({node, writer.fh}, 2_MiB, "new");
  wait(1min);
  EXPECT_EQ(stats().skipped, 1u);
  EXPECT_EQ(stats().used_bytes, 0u);
}

TEST_F(PassthroughTest, SilentDamageIsFoundAfterADay) {
  const u64 node = warm(make("f"));
  const auto reader = open(node);
  const auto copy = run(node_.disk().open(files_.paths.at(reader.backing_id), runtime::OpenMode::read_write));
  close(node, reader.fh);
  run(copy->write_at(4999, {Buffer::copy_of("b")}));
  node_.pause(25h);
  wait(25h + 1min);
  EXPECT_EQ(open(node).backing_id, 0u);
  EXPECT_EQ(stats().damaged, 1u);
}

TEST_F(PassthroughTest, AFailedFlushLeavesNoCopyAndIsTriedLater) {
  const u64 node = make("f");
  node_.fail_flushes(1);
  warm(node);
  EXPECT_TRUE(run(node_.disk().list("/cache")).empty());
  wait(1min);
  EXPECT_NE(open(warm(node)).backing_id, 0u);
}

TEST_F(PassthroughTest, AHandoverPassesNoHandleOfACopy) {
  const u64 node = make("f", 3_MiB);
  cluster_.chunks->delay = 1s;
  close(node, open(node).fh);
  wait(500ms);
  ASSERT_EQ(fs_->open_files(), 1u);
  run(session_->hand_over());
  EXPECT_EQ(fs_->open_files(), 0u);
  session_->take_back();
  wait();  // for the removal of the abandoned copy
  EXPECT_NE(open(warm(node)).backing_id, 0u);
}

struct PassthroughOnOldKernelTest : PassthroughTest {
  PassthroughOnOldKernelTest() { offered_flags2_ = 0; }
};

TEST_F(PassthroughOnOldKernelTest, SaysWhyAndWritesNoPlainText) {
  EXPECT_EQ(open(warm(make("f"))).backing_id, 0u);
  EXPECT_EQ(stats().copied_bytes, 0u);
  ASSERT_FALSE(files_.state);
  EXPECT_TRUE(files_.state.error().text.contains("Linux 6.9"));
}

}  // namespace
}  // namespace claudefs::access::fuse
