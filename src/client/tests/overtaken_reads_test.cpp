// Goal: a read that waits gives content that the file has had. Method: the reader gets no extents until
// another client has changed the file.
#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace {

using namespace std::chrono_literals;

struct OvertakenReadTest : LeasesTest {
  OvertakenReadTest() {
    EXPECT_TRUE(write(b, there.handle, 0, "old content"));
    EXPECT_TRUE(cluster.run(b, b.fs->fsync(there.handle)));
  }
  static Task<void> read_into(FileSystem* fs, HandleId handle, u64 length, std::string* out) {
    const Result<ReadResult> got = co_await fs->read(handle, 0, length).result();
    for (const Buffer& piece : got.value().pieces) *out += piece.text();
  }
  std::string read_during(HandleId handle, u64 length, const std::function<void()>& change) {
    std::string out;
    runtime::Scope reading(a.node.executor());
    cluster.loses_requests_of = meta::GetExtents::kKind;
    reading.spawn(read_into(a.fs.get(), handle, length, &out));
    cluster.world.run_for(10ms);
    change();
    cluster.loses_requests_of = 0;
    cluster.world.run_for(10s);
    return out;
  }
  const Opened there = create(b, "f");
};

TEST_F(OvertakenReadTest, gives_no_zeros_for_what_was_cut_off) {
  const auto cut = [&] { EXPECT_TRUE(cluster.run(b, b.fs->set_attributes(there.inode.id, {.size = 3}))); };
  EXPECT_EQ(read_during(open(a, there.inode.id, reading()), 8, cut), "old");
}

TEST_F(OvertakenReadTest, shows_no_bytes_that_went_with_the_session) {
  const HandleId here = open(a, there.inode.id, writing());
  ASSERT_TRUE(write(a, here, 0, "lost"));
  const auto fence_and_write = [&] {
    cluster.world.isolate("a");
    EXPECT_TRUE(write(b, there.handle, 0, "what b wrote"));
    EXPECT_TRUE(cluster.run(b, b.fs->fsync(there.handle)));
    cluster.world.heal();
  };
  EXPECT_EQ(read_during(here, 11, fence_and_write), "what b wrot");
}

}  // namespace
}  // namespace claudefs::client::testing
