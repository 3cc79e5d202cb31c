// Goal: another mount's chmod takes effect even if Linux ignores the reply that has the new mode.
// Method: the requests that Linux sends when its own check has passed.
#include "access/fuse/tests/session_fixture.h"

namespace claudefs::access::fuse {
namespace {

class PermissionsInDoubtTest : public FuseSessionTest {
 protected:
  PermissionsInDoubtTest() {
    kernel_checks_permissions_ = true;
    options_.identity_of = [this](u32) { return ThreadIdentity{{uid_, 100, {}}, has_capabilities_, "test"}; };
  }
  void SetUp() override {
    FuseSessionTest::SetUp();
    client::NewNode node{.parent = meta::kRootInode, .name = "directory", .mode = 0755};
    node.parent = run(other_mount().make_directory(node)).id;
    node.name = "file";
    node.mode = 0644;
    (void)run(other_->make_node(node));
    directory_ = ask(FUSE_LOOKUP, FUSE_ROOT_ID, name("directory")).as<fuse_entry_out>().nodeid;
    file_ = ask(FUSE_LOOKUP, directory_, name("file")).as<fuse_entry_out>().nodeid;
    ASSERT_EQ(open(), 0);
  }
  void chmod_remotely(u64 node, u16 mode) {
    run(other_->set_attributes(InodeId{node}, {.mode = mode}));
    ASSERT_EQ(ask(FUSE_GETATTR, node, bytes_of(fuse_getattr_in{})).error, 0);
  }
  int open() { return -ask(FUSE_OPEN, file_, bytes_of(fuse_open_in{})).error; }

  u64 directory_ = 0, file_ = 0;
  bool has_capabilities_ = false;
};

TEST_F(PermissionsInDoubtTest, LinuxMustCheckAnOpenAgain) {
  chmod_remotely(file_, 0600);
  EXPECT_EQ(open(), ESTALE);
  world_.run_for(1min);
  ++thread_;
  EXPECT_EQ(open(), ESTALE) << "neither time nor another thread's retry ends the doubt";
}

TEST_F(PermissionsInDoubtTest, LinuxMustCheckALookupAndAListingAgain) {
  chmod_remotely(directory_, 0700);
  EXPECT_EQ(ask(FUSE_LOOKUP, directory_, name("file")).error, -ESTALE);
  ++thread_;
  EXPECT_EQ(ask(FUSE_OPENDIR, directory_, bytes_of(fuse_open_in{})).error, -ESTALE);
}

// Linux drops a dentry whose revalidation fails, and looks the name up within the same permission check.
TEST_F(PermissionsInDoubtTest, TheLookupAfterARevalidationIsNoSecondCheck) {
  chmod_remotely(directory_, 0700);
  ASSERT_EQ(ask(FUSE_LOOKUP, directory_, name("file")).error, -ESTALE);
  EXPECT_EQ(ask(FUSE_LOOKUP, directory_, name("file")).error, -ESTALE);
  EXPECT_EQ(ask(FUSE_LOOKUP, directory_, name("file")).error, 0) << "this one follows a second check";
}

// The caller has rights through an ID mapping.
TEST_F(PermissionsInDoubtTest, ASecondCheckThatNothingHasDisturbedEndsTheDoubt) {
  chmod_remotely(file_, 0600);
  ASSERT_EQ(open(), ESTALE);
  ASSERT_EQ(ask(FUSE_LOOKUP, directory_, name("file")).error, 0);
  EXPECT_EQ(open(), 0);
  ++thread_;
  EXPECT_EQ(open(), 0);
}

TEST_F(PermissionsInDoubtTest, ASecondCheckWhoseReplyWasVoidedDoesNotCount) {
  chmod_remotely(file_, 0600);
  ASSERT_EQ(open(), ESTALE);
  ASSERT_EQ(ask(FUSE_LOOKUP, directory_, name("file")).error, 0);
  write_remotely(file_, 0, "secret");
  EXPECT_EQ(open(), EACCES);
}

// The mount cannot repeat this caller's check, and has voided the reply by raising the size for a mapping.
TEST_F(PermissionsInDoubtTest, NobodyPassesUntilALookupHasDeliveredWithheldPermissions) {
  uid_ = 0;
  ASSERT_EQ(ask(FUSE_OPEN, file_, bytes_of(fuse_open_in{.flags = O_RDWR})).error, 0);
  uid_ = 2000;
  has_capabilities_ = true;
  write_remotely(file_, 0, "public");
  chmod_remotely(file_, 0600);
  write_remotely(file_, 6, "secret");
  EXPECT_EQ(open(), ESTALE);
  uid_ = 0;
  EXPECT_EQ(open(), 0) << "except for one whose IDs suffice";
  uid_ = 2000;
  world_.run_for(100ms);
  wire_.notices.clear();
  EXPECT_EQ(ask(FUSE_LOOKUP, directory_, name("file")).as<fuse_entry_out>().attr.mode, S_IFREG | 0600u);
  EXPECT_TRUE(wire_.notices.empty());
  EXPECT_EQ(open(), 0);
}

TEST_F(PermissionsInDoubtTest, ThoseWhoStillHaveAccessNoticeNothing) {
  chmod_remotely(file_, 0604);
  EXPECT_EQ(open(), 0);
  run(other_->set_attributes(InodeId{file_}, {.uid = uid_}));
  chmod_remotely(file_, 0600);
  EXPECT_EQ(open(), 0);
  uid_ = 2000;
  has_capabilities_ = true;
  EXPECT_EQ(open(), 0);
}

}  // namespace
}  // namespace claudefs::access::fuse
