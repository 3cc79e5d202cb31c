// Goal: a squashed user passes no directory by a name that Linux has cached for its owner.
// Method: the timeouts of lookups, on a mount that speaks for only one user.
#include "access/fuse/tests/session_fixture.h"
#include "client/tests/leases_fixture.h"

namespace claudefs::access::fuse {
namespace {

class SquashedNames : public FuseSessionTest {
 protected:
  SquashedNames() {
    kernel_checks_permissions_ = true;
    valid_without_lease_ = {};
    options_.speaks_for = [owner = uid_](u32 uid) { return uid == owner; };
  }
  // Whether Linux may cache the name of a file in a new directory of its user.
  bool caches_name(const std::string& directory, u16 mode, Buffer acl = {}) {
    client::NewNode node{.parent = meta::kRootInode, .name = directory, .mode = mode};
    node.parent = run(other_mount().make_directory(node)).id;
    node.name = "file";
    (void)run(other_->make_node(node));
    if (!acl.empty())
      run(other_->set_xattr(node.parent, std::string(meta::kAccessAcl), acl, meta::XattrMode::set));
    run(other_->set_attributes(node.parent, {.uid = uid_}));
    const u64 parent = ask(FUSE_LOOKUP, FUSE_ROOT_ID, name(directory)).as<fuse_entry_out>().nodeid;
    ask(FUSE_LOOKUP, parent, name("file"));
    world_.run_for(1s);  // until the lease is trusted
    const Answer answer = ask(FUSE_LOOKUP, parent, name("file"));
    EXPECT_EQ(answer.error, 0);
    return answer.as<fuse_entry_out>().entry_valid != 0 || answer.as<fuse_entry_out>().entry_valid_nsec != 0;
  }
};

TEST_F(SquashedNames, AreCachedOnlyWhereEveryoneMaySearch) {
  EXPECT_TRUE(caches_name("public", 0755));
  EXPECT_TRUE(caches_name("unlisted", 0711));
  EXPECT_FALSE(caches_name("private", 0700));
  EXPECT_FALSE(caches_name("of a group", 0750));
  EXPECT_FALSE(caches_name("with an ACL", 0755, client::testing::list_for(1, 0)));
}

}  // namespace
}  // namespace claudefs::access::fuse
