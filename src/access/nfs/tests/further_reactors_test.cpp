// Goal: a further reactor answers NFS 3 from loans, byte for byte as the main one does, whoever calls.
#include "access/nfs/detail/further_reactors.h"

#include "access/nfs/tests/nfs_server.h"
#include "access/nfs/v3/types.h"
#include "client/tests/on_reactor.h"
#include "meta/acl.h"

namespace claudefs::access::nfs {
namespace further_reactors_test {

using v3::Status;
constexpr u32 kGetAttributes = 1, kLookup = 3, kAccess = 4, kRead = 6, kRemove = 12;

class NfsFurtherReactor : public testing::NfsServer {
 public:
  void SetUp() override {
    node.set_reactors(3);
    NfsServer::SetUp();
    further.emplace(context, "secret", nfs3, nfs4, [this](const std::string& client) { heard = client; });
    const client::NewNode wanted{.parent = meta::kRootInode, .name = "f", .mode = 0640};
    const client::Opened made = ok(fs->create_file(wanted, {.write = true}));
    ok(fs->write(made.handle, 0, Buffer::copy_of("content")));
    ok(fs->fsync(made.handle));
    ok(fs->release(made.handle));
    inode = made.inode.id;
    file = context.handle_of(*context.exports.all().at(0), made.inode);
    for (int round = 0; round < 3; ++round) {
      EXPECT_EQ(all(), "0000");
      world.run_for(std::chrono::milliseconds(100));
    }
  }
  void TearDown() override {
    wait(further->stop());
    NfsServer::TearDown();
  }
  template <class T>
  T ok(runtime::Task<Result<T>> task) {
    return sim::run(world, node, std::move(task)).value().value();
  }
  static runtime::Task<Result<Answer>> ask_there(FurtherProgram program, runtime::Env* env, Call call) {
    std::optional<runtime::Task<Answer>> answering = program(*env, std::move(call));
    if (!answering) co_return fail(Errc::unsupported);
    co_return co_await std::move(*answering);
  }
  // The status as a letter: 0 for success, d for denied, s for stale, w for too weak, m for the main reactor.
  template <class... Fields>
  char ask(u32 procedure, const Fields&... fields) {
    XdrWriter arguments;
    (arguments.put(fields), ...);
    Call asked = call(procedure, std::move(arguments));
    asked.program = nfs3.number();
    asked.version = 3;
    const Result<Answer> there = client::testing::run_on_further_reactor<Answer>(
        world, node, [&](runtime::Env& env) { return ask_there(further->program(), &env, asked); });
    if (!there) return 'm';
    const Answer here = sim::run(world, node, nfs3.answer(asked)).value();
    EXPECT_EQ(there->accepted, here.accepted);
    if (here.accepted == Accepted::too_weak) return 'w';
    const Buffer body = Buffer::join(there->body);
    EXPECT_EQ(body.text(), Buffer::join(here.body).text()) << procedure;
    const u32 status = XdrReader(body).number();
    return status == 0 ? '0' : status == 13 ? 'd' : status == 70 ? 's' : '?';
  }
  std::string all() {
    return {ask(kLookup, root_handle(), std::string("f")), ask(kGetAttributes, file),
            ask(kAccess, file, u32{63}), ask(kRead, file, u64{0}, u32{100})};
  }
  // Only the user 1000 may read `f`. The mask makes its mode say that the group may.
  void set_acl() {
    using meta::Acl;
    const auto acl = Acl::of(
        {{Acl::kOwner, 6}, {Acl::kUser, 4, 1000}, {Acl::kOwnerGroup, 0}, {Acl::kMask, 4}, {Acl::kOther, 0}});
    ok(fs->set_xattr(inode, std::string(meta::kAccessAcl), Buffer::adopt(acl->format()),
                     meta::XattrMode::set));
  }
  detail::Target target() { return ok(context.find(file, call(kRead, {}))); }
  Result<void> check_reading(const detail::Target& found) {
    return sim::run(world, node, context.check_content(found, meta::kMayRead)).value();
  }
  Buffer root_handle() {
    if (top.empty()) top = root();
    return top;
  }

  std::optional<detail::FurtherReactors> further;
  InodeId inode{};
  Buffer file, top;
  std::string heard;
};

TEST_F(NfsFurtherReactor, AnswersFromLoans) {
  const client::ProxyStats before = further->stats();
  EXPECT_EQ(all(), "0000");
  world.run_for(std::chrono::milliseconds(100));
  EXPECT_EQ(further->stats().main_calls, before.main_calls);
  EXPECT_EQ(further->stats().loan_uses, before.loan_uses + 8);  // a READ makes five
  EXPECT_EQ(further->calls(), 16u);
  EXPECT_EQ(heard, peer);
  EXPECT_EQ(ask(kRemove, root(), std::string("f")), 'm');
}

TEST_F(NfsFurtherReactor, ChecksModesAndSeesRemovals) {
  who = {true, 1000, 1000, {}};
  EXPECT_EQ(all(), "000d");
  ok(fs->set_attributes(inode, {.mode = 0644}));
  EXPECT_EQ(all(), "0000");
  ok(fs->set_attributes(meta::kRootInode, {.mode = 0700}));
  EXPECT_EQ(all(), "d000");
  wait(context.open.close_idle(true));
  ok(fs->unlink(meta::kRootInode, "f", {}));
  EXPECT_EQ(all(), "dsss");
}

TEST_F(NfsFurtherReactor, AnUnreadableAclIsNeitherPermissionNorRefusal) {
  set_acl();
  who = {true, 2000, 0, {}};
  cluster.router.fail_kind[meta::GetXattr::kKind] = {Errc::io_error, 100};
  EXPECT_EQ(all(), "00??");
  who = {true, 1000, 1000, {}};
  cluster.router.fail_kind[meta::GetXattr::kKind].count = 1;
  EXPECT_EQ(check_reading(target()).error().code, Errc::io_error);
  EXPECT_EQ(all(), "0000");
  who = {true, 2000, 0, {}};
  EXPECT_EQ(all(), "000d");
}

TEST_F(NfsFurtherReactor, TheMaskOfARemovedAclAllowsNothing) {
  set_acl();
  who = {true, 2000, 0, {}};
  const detail::Target before = target();
  ok(fs->set_attributes(inode, {.mode = 0600}));
  ok(fs->remove_xattr(inode, std::string(meta::kAccessAcl)));
  EXPECT_FALSE(check_reading(before));
}

TEST_F(NfsFurtherReactor, FollowsTheExports) {
  peer = "192.168.0.1";
  EXPECT_EQ(all(), "dddd");
  peer = "10.1.2.3";
  rules[0].squash = meta::Squash::all;
  refresh();
  EXPECT_EQ(all(), "000d");
  security = {{meta::Security::krb5}};
  refresh();
  EXPECT_EQ(all(), "wwww");
  rules.clear();
  refresh();
  EXPECT_EQ(all(), "ssss");
}

}  // namespace further_reactors_test
}  // namespace claudefs::access::nfs
