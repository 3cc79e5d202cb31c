// Goal: what another reactor answers from a loan is what the main one would have answered, and counts alike.
#include "client/loans.h"
#include "base/tests/with_mutant.h"

#include "client/tests/leases_fixture.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;

class Loans : public testing::LeasesTest, public LoanUser {
 protected:
  bool allows_loans() const override { return allows; }
  bool may_lend_name(InodeId, const std::string&, InodeId) const override { return true; }
  void on_use(const LoanUse&) override { ++uses; }

  InodeId make(const std::string& name, const std::string& text) {
    const Opened made = create(b, name);
    EXPECT_TRUE(write(b, made.handle, 0, text));
    EXPECT_TRUE(cluster.run(b, b.fs->release(made.handle)));
    EXPECT_TRUE(cluster.run(b, b.fs->sync_all()));
    return made.inode.id;
  }
  // Leaves its attributes and extents in the caches of `a`.
  void lend(const std::string& name) {
    const InodeId inode = cluster.run(a, a.fs->lookup(meta::kRootInode, name))->id;
    cluster.world.run_for(100ms);
    const HandleId handle = open(a, inode, testing::reading());
    read(a, handle);
    EXPECT_TRUE(cluster.run(a, a.fs->release(handle)));
    EXPECT_TRUE(cluster.run(a, a.fs->lookup(meta::kRootInode, name)));
    lending.lend_names(meta::kRootInode, name);
  }
  bool finds(const std::string& name) { return borrower.lookup({}, meta::kRootInode, name).has_value(); }
  std::string read_lent(InodeId inode, HandleId handle) {
    const auto got = cluster.run(a, borrower.read({}, inode, {handle, 0, 4096}));
    return got ? std::string(Buffer::join(got->pieces).text()) : "not lent";
  }
  Opened lend_for_writing() {
    const Opened made = create(a, "out");
    cluster.world.run_for(100ms);
    EXPECT_TRUE(write(a, made.handle, 0, "main"));
    lending.lend_for_writing(made.handle);
    return made;
  }
  bool write_lent(const Opened& file, u64 offset, std::string_view text) {
    return borrower.write({}, file.inode.id, file.handle, offset, Buffer::copy_of(text));
  }

  bool allows = true;
  int uses = 0;
  Lending& lending = a.fs->lending();
  Borrower borrower{a.node, lending.begin(*this)};
};

TEST_F(Loans, AFileIsFoundOpenedReadAndClosedWithoutARequest) {
  const InodeId inode = make("f", "content");
  lend("f");
  const u64 requests = cluster.requests;
  EXPECT_EQ(borrower.lookup({}, meta::kRootInode, "f")->inode.size, 7u);
  const HandleId handle = borrower.open({}, inode, testing::reading())->handle;
  EXPECT_EQ(read_lent(inode, handle), "content");
  lending.settle();
  EXPECT_EQ(a.fs->open_files(), 1u);
  EXPECT_EQ(read(a, handle), "content");
  EXPECT_TRUE(borrower.release({}, inode, handle));
  lending.settle();
  EXPECT_EQ(a.fs->open_files(), 0u);
  EXPECT_EQ(uses, 4);
  EXPECT_EQ(cluster.requests, requests);
}

TEST_F(Loans, AnotherClientsChangeEndsThem) {
  const InodeId inode = make("f", "old");
  make("g", "other");
  lend("f");
  lend("g");
  const HandleId handle = borrower.open({}, inode, testing::reading())->handle;
  EXPECT_TRUE(write(b, open(b, inode, testing::writing()), 0, "new"));
  EXPECT_EQ(read_lent(inode, handle), "not lent");
  EXPECT_EQ(read(a, handle), "new");
  EXPECT_TRUE(finds("g"));
  EXPECT_TRUE(cluster.run(b, b.fs->rename({meta::kRootInode, "f", meta::kRootInode, "h"})));
  EXPECT_FALSE(finds("g"));
}

TEST_F(Loans, OwnChangesAndLocksEndThem) {
  const InodeId written = make("written", "x"), locked = make("locked", "x");
  make("removed", "x");
  for (const char* name : {"written", "locked", "removed"}) lend(name);
  const HandleId handle = borrower.open({}, locked, testing::reading())->handle;
  lending.settle();
  EXPECT_TRUE(cluster.run(a, a.fs->set_lock(handle, {.owner = 1})).value());
  lending.lend(locked);
  EXPECT_FALSE(borrower.release({}, locked, handle));
  open(a, written, testing::writing());
  lending.lend(written);
  EXPECT_FALSE(borrower.get_attributes({}, written));
  EXPECT_TRUE(finds("removed"));
  EXPECT_TRUE(cluster.run(a, a.fs->unlink(meta::kRootInode, "removed", {})));
  EXPECT_FALSE(finds("removed"));
}

TEST_F(Loans, TheyLastNoLongerThanTheLeaseIsTrusted) {
  make("f", "x");
  lend("f");
  cluster.loses_keep_alives = true;
  for (int second = 0; second < 8; ++second) {
    EXPECT_TRUE(finds("f") || second == 7);
    cluster.world.run_for(1s);
  }
  EXPECT_FALSE(finds("f"));
}

TEST_F(Loans, TheyEndWhenTheProtocolForbidsThem) {
  make("f", "x");
  lend("f");
  allows = false;
  cluster.world.run_for(1s);
  EXPECT_FALSE(finds("f"));
}

TEST_F(Loans, ALentReadShowsInTheAccessTime) {
  const InodeId inode = make("f", "x");
  lend("f");
  const meta::Time long_ago{1, 0};
  EXPECT_TRUE(cluster.run(a, a.fs->set_attributes(inode, {.accessed = long_ago})));
  lending.lend(inode);
  const HandleId handle = borrower.open({}, inode, testing::reading())->handle;
  EXPECT_EQ(borrower.get_attributes({}, inode)->inode.accessed, long_ago);
  EXPECT_EQ(read_lent(inode, handle), "x");
  lending.settle();
  EXPECT_GT(borrower.get_attributes({}, inode)->inode.accessed, long_ago);
}

TEST_F(Loans, TheFirstOpenAfterADayShowsInTheAccessTime) {
  const InodeId inode = make("f", "x");
  lend("f");
  const meta::Time first = borrower.get_attributes({}, inode)->inode.accessed;
  for (const auto& server : cluster.servers) server->node.jump_clock(25h);
  cluster.world.run_for(3s);
  EXPECT_TRUE(borrower.open({}, inode, testing::reading()).value().keep_cache);
  lending.settle();
  EXPECT_GT(cluster.run(a, a.fs->get_attributes(inode))->accessed.seconds, first.seconds + 86'400);
}

TEST_F(Loans, WritesStayWithinTheirCreditAndReachAnotherClient) {
  const Opened file = lend_for_writing();
  EXPECT_TRUE(write_lent(file, 4, " lent"));
  EXPECT_FALSE(write_lent(file, 9, std::string(100, 'x')));
  EXPECT_FALSE(borrower.get_attributes({}, file.inode.id));
  EXPECT_EQ(read(b, open(b, file.inode.id, testing::reading())), "main lent");
  EXPECT_FALSE(write_lent(file, 9, "!"));
}

TEST_F(Loans, TheEndOfALoanBuffersItsLastWrites) {
  const Opened file = lend_for_writing();
  EXPECT_TRUE(write_lent(file, 4, " lent"));
  lending.end_loan(file.inode.id);
  EXPECT_EQ(a.fs->dirty_bytes(), 9u);
}

}  // namespace
}  // namespace claudefs::client
