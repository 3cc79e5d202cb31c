// Goal: a reader of a file that another client keeps writing asks only for what has changed, and sees all of
// it.
#include <random>

#include "client/tests/leases_fixture.h"

namespace claudefs::client::testing {
namespace followers_test {

struct FollowersTest : LeasesTest {
  void put(u64 offset, const std::string& text, bool append = false) {
    ASSERT_TRUE(cluster.run(a, a.fs->write(file.handle, offset, Buffer::copy_of(text), append)));
    expected.resize(std::max<u64>(expected.size(), offset + text.size()));
    expected.replace(offset, text.size(), text);
  }
  const Opened file = create(a, "log");
  const HandleId reader = open(b, file.inode.id, reading());
  std::string expected;
};

TEST_F(FollowersTest, an_append_and_a_new_header_cost_the_reader_one_request) {
  put(0, std::string(8000, 'a'));
  u64 extents = 0, attributes = 0;
  for (u64 row = 0; row < 25; ++row) {
    if (row == 5) {
      extents = cluster.requests_of[meta::GetExtents::kKind];
      attributes = cluster.requests_of[meta::GetAttributes::kKind];
    }
    put(0, std::to_string(row));
    put(expected.size(), "row", row % 2 == 0);
    EXPECT_EQ(size_of(b, file.inode.id), expected.size());
    ASSERT_EQ(read(b, reader), expected);
  }
  EXPECT_EQ(cluster.requests_of[meta::GetExtents::kKind], extents);
  EXPECT_EQ(cluster.requests_of[meta::GetAttributes::kKind], attributes + 20);
}

TEST_F(FollowersTest, any_sequence_of_changes_is_seen) {
  std::mt19937_64 random(1);
  for (int step = 0; step < 3000; ++step) {
    const u64 kind = random() % 100, offset = random() % (expected.size() + 50);
    const std::string text(1 + random() % 40, static_cast<char>('a' + step % 26));
    if (kind < 3) {
      ASSERT_TRUE(cluster.run(a, a.fs->set_attributes(file.inode.id, {.size = offset})));
      expected.resize(offset);
    } else if (kind < 8 && offset + text.size() <= expected.size()) {
      ASSERT_TRUE(
          cluster.run(a, a.fs->allocate(file.handle, {AllocateMode::punch_hole, true, offset, text.size()})));
      expected.replace(offset, text.size(), text.size(), '\0');
    } else if (kind == 8) {
      cluster.lead(1 - cluster.leader);
    } else {
      put(kind < 50 ? expected.size() : offset, text, kind < 50);
    }
    if (random() % 2 == 0) ASSERT_TRUE(cluster.run(a, a.fs->fsync(file.handle)));
    if (random() % (step < 1500 ? 3 : 40) == 0) ASSERT_EQ(read(b, reader), expected) << step;
  }
}

}  // namespace followers_test
}  // namespace claudefs::client::testing
