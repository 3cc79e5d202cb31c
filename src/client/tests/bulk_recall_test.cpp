// Goal: going through another client's closed files costs few recalls, and never takes a lease that is in
// use. Method: two clients of a simulated cluster, and the count of the recalls that the writer gets.
#include "meta/bulk_recall.h"
#include "client/tests/held_fixture.h"

namespace claudefs::client::testing {
namespace {

struct BulkRecallTest : HeldInodesTest {
  void fill(int count) {
    for (int i = 0; i < count; ++i) {
      names.push_back(fmt::format("f{}", i));
      files.push_back(cluster.run(a, a.fs->make_node(in(directory, names.back()))).value().id);
    }
    ASSERT_TRUE(fsync_directory(a, directory));
  }
  u64 recalls() const { return a.fs->lease_stats().recalls; }
  u64 size_seen_by(SharedCluster::Client& at, InodeId file) {
    return cluster.run(at, at.fs->get_attributes(file)).value().size;
  }
  std::vector<DirectoryEntry> listing() {
    const HandleId handle = *cluster.run(b, b.fs->open_directory(directory));
    return cluster.run(b, b.fs->read_directory(handle, 0, true)).value().entries;
  }
  void write_and_keep_open(InodeId file) {
    const HandleId handle = cluster.run(a, a.fs->open(file, writing())).value().handle;
    ASSERT_TRUE(cluster.run(a, a.fs->write(handle, 0, Buffer::copy_of("buffered"))).has_value());
  }

  InodeId directory = make_directory("d");
  std::vector<std::string> names;
  std::vector<InodeId> files;
};

TEST_F(BulkRecallTest, stat_in_any_order_costs_under_a_recall_per_hundred_files) {
  fill(1000);
  for (std::size_t i = 0; i < files.size(); ++i)
    EXPECT_EQ(size_seen_by(b, files[i * 617 % files.size()]), 0u);
  EXPECT_LT(recalls(), 10u);
}

TEST_F(BulkRecallTest, so_does_removal) {
  fill(1500);
  for (const std::string& name : names)
    ASSERT_TRUE(cluster.run(b, b.fs->unlink(directory, name, {})).has_value());
  EXPECT_LT(recalls(), 15u);
  EXPECT_EQ(cluster.run(a, a.fs->get_attributes(files.back())).value_or(Inode()).nlink, 0u);
}

TEST_F(BulkRecallTest, so_does_removal_under_a_delegation) {
  fill(1500);
  SharedCluster::Client& c = cluster.add_client("c", fast());
  for (const std::string& name : names)
    ASSERT_TRUE(cluster.run(c, c.fs->unlink(directory, name, {})).has_value());
  EXPECT_LT(recalls(), 15u);
}

TEST_F(BulkRecallTest, a_listing_has_the_attributes_of_closed_files) {
  fill(100);
  write_and_keep_open(files[50]);
  for (const DirectoryEntry& entry : listing())
    EXPECT_EQ(entry.attributes.has_value(), entry.inode != files[50]);
  EXPECT_EQ(recalls(), 2u);  // the directory, and its files
  EXPECT_EQ(size_seen_by(b, files[50]), 8u);
}

TEST_F(BulkRecallTest, a_write_after_the_recall_is_seen) {
  fill(10);
  listing();
  write_and_keep_open(files[5]);
  EXPECT_EQ(size_seen_by(b, files[5]), 8u);
}

TEST_F(BulkRecallTest, scattered_changes_leave_the_other_leases) {
  fill(400);
  AttributeChange change;
  change.mode = 0600;
  for (const int file : {300, 10, 200, 100, 390, 50})
    ASSERT_TRUE(cluster.run(b, b.fs->set_attributes(files[file], change)).has_value());
  EXPECT_EQ(recalls(), 6u);
}

TEST_F(BulkRecallTest, an_older_client_gets_single_recalls) {
  a.pushes.intercept(meta::RecallIdle::kMethod,
                     [](const net::MethodTable::Handler&, net::Request) -> Task<Result<net::Reply>> {
                       co_return fail(Errc::unsupported);
                     });
  fill(20);
  write_and_keep_open(files[10]);
  EXPECT_EQ(listing().size(), 20u);
  for (const InodeId file : files) EXPECT_EQ(size_seen_by(b, file), file == files[10] ? 8u : 0u);
  EXPECT_EQ(recalls(), 21u);
}

}  // namespace
}  // namespace claudefs::client::testing
