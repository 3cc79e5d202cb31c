// Goal: a tree on a further reactor answers from loans, and denies and sees what the main reactor would.
#include "client/proxy.h"

#include <fcntl.h>

#include "access/path/tree.h"
#include "client/tests/leases_fixture.h"
#include "client/tests/on_reactor.h"
#include "meta/audit_log.h"
#include "meta/open_audit.h"

namespace claudefs::access::path {
namespace {

using namespace std::chrono_literals;

class ProxyTree : public client::testing::LeasesTest {
 protected:
  ProxyTree() {
    a.node.set_reactors(3);
    host.emplace(a.node, *a.fs);
    EXPECT_TRUE(cluster.run(b, remote.make_directories("d/e", {})));
    put("d/e/f", "old");
  }
  ~ProxyTree() override { EXPECT_TRUE(sim::run(cluster.world, a.node, host->stop())); }

  void put(const std::string& path, std::string_view text) {
    const File file = cluster.run(b, remote.open(path, {}, O_WRONLY | O_CREAT)).value();
    EXPECT_TRUE(cluster.run(b, file.write(0, Buffer::copy_of(text))) && cluster.run(b, file.close()));
  }
  void chmod(const std::string& path, u16 mode) {
    EXPECT_TRUE(cluster.run(b, remote.set_attributes(path, {.mode = mode})));
  }
  static Task<Result<std::string>> read_whole(std::shared_ptr<client::Proxy> proxy, std::string path,
                                              Caller caller) {
    Tree tree(client::Reads(*proxy), meta::kRootInode);
    const File file = co_await tree.open(path, caller, O_RDONLY);
    const client::ReadResult got = co_await file.read(0, 4096);
    co_await file.close();
    co_return std::string(Buffer::join(got.pieces).text());
  }
  std::string cat(const std::string& path, u32 uid = 1) {
    const auto got = client::testing::run_on_further_reactor<std::string>(
        cluster.world, a.node,
        [&](runtime::Env& env) { return read_whole(host->source().here(env), path, {uid, uid, {}}); });
    if (got) return *got;
    return got.error().code == Errc::access_denied ? "denied"
           : got.error().code == Errc::not_found   ? "missing"
                                                   : got.error().to_string();
  }
  // True if, after some reads, one more needs no call of the main reactor.
  bool gets_lent(const std::string& path, u32 uid = 1) {
    for (int round = 0; round < 3; ++round) {
      cat(path, uid);
      cluster.world.run_for(100ms);
    }
    const u64 calls = host->stats().main_calls;
    cat(path, uid);
    return host->stats().main_calls == calls;
  }
  static Task<Result<void>> write_there(std::shared_ptr<client::Proxy> proxy, File file, u64 offset) {
    const File there = file.through(client::Reads(*proxy));
    co_return co_await there.write(offset, Buffer::copy_of("1234")).result();
  }
  // Returns how many of the writes the main reactor has served.
  u64 write_thrice(int flags) {
    Tree own(*a.fs, meta::kRootInode);
    const File file = cluster.run(a, own.open("out", {}, O_WRONLY | O_CREAT | flags)).value();
    cluster.world.run_for(100ms);
    for (const u64 offset : {0, 4, 8})
      EXPECT_TRUE(client::testing::run_on_further_reactor<void>(
          cluster.world, a.node,
          [&](runtime::Env& env) { return write_there(host->source().here(env), file, offset); }));
    const u64 calls = host->stats().main_calls;
    EXPECT_EQ(read(b, open(b, file.inode().id, {})), "123412341234");
    EXPECT_TRUE(cluster.run(a, file.close()));
    return calls;
  }

  Tree remote{*b.fs, meta::kRootInode};
  std::optional<client::ProxyHost> host;
};

TEST_F(ProxyTree, ReadsWithoutTheMainReactorAndSeesChanges) {
  ASSERT_TRUE(gets_lent("d/e/f"));
  EXPECT_EQ(cat("d/e/f"), "old");
  put("d/e/f", "new");
  EXPECT_EQ(cat("d/e/f"), "new");
  ASSERT_TRUE(gets_lent("d/e/f"));
  EXPECT_TRUE(cluster.run(b, remote.rename("d/e", "d/moved", {})));
  EXPECT_EQ(cat("d/e/f"), "missing");
  ASSERT_TRUE(gets_lent("d/moved/f"));
  Tree own(*a.fs, meta::kRootInode);
  EXPECT_TRUE(cluster.run(a, own.rename("d", "other", {})));
  EXPECT_EQ(cat("d/moved/f"), "missing");
  a.fs->lending().settle();
  EXPECT_EQ(a.fs->open_files(), 0u);
}

TEST_F(ProxyTree, EachCallerIsCheckedOnEachComponent) {
  Tree own(*a.fs, meta::kRootInode);
  for (const std::string path : {"", "d", "d/e", "d/e/f"}) {
    ASSERT_TRUE(gets_lent("d/e/f"));
    chmod(path, 0700);
    EXPECT_EQ(cat("d/e/f"), "denied") << path;
    ASSERT_TRUE(gets_lent("d/e/f", 0));
    EXPECT_EQ(cat("d/e/f"), "denied") << path;
    chmod(path, 0755);
    ASSERT_TRUE(gets_lent("d/e/f"));
    EXPECT_TRUE(cluster.run(a, own.set_attributes(path, {.mode = 0700})));
    EXPECT_EQ(cat("d/e/f"), "denied") << path;
    chmod(path, 0755);
  }
}

TEST_F(ProxyTree, AclsAreLentAndTheirChangesSeen) {
  const std::string name(meta::kAccessAcl);
  for (const std::string path : {"d", "d/e/f"}) {
    EXPECT_TRUE(cluster.run(b, remote.set_xattr(path, {}, name, client::testing::list_for(1, 5))));
    ASSERT_TRUE(gets_lent("d/e/f"));
    EXPECT_EQ(cat("d/e/f"), "old");
    EXPECT_TRUE(cluster.run(b, remote.set_xattr(path, {}, name, client::testing::list_for(1, 0))));
    EXPECT_EQ(cat("d/e/f"), "denied") << path;
    ASSERT_TRUE(gets_lent("d/e/f", 2));
    EXPECT_EQ(cat("d/e/f"), "denied") << path;
    EXPECT_TRUE(cluster.run(b, remote.remove_xattr(path, {}, name)));
  }
}

TEST_F(ProxyTree, ASquashedRootGetsNoLoansAndNoRights) {
  auto& squashed = cluster.add_client("squashed", {.squash_root = true});
  squashed.node.set_reactors(3);
  client::ProxyHost its(squashed.node, *squashed.fs);
  const auto reads = [&] {
    return client::testing::run_on_further_reactor<std::string>(
        cluster.world, squashed.node,
        [&](runtime::Env& env) { return read_whole(its.source().here(env), "d/e/f", {}); });
  };
  EXPECT_TRUE(reads() && reads());
  chmod("d/e/f", 0600);
  EXPECT_EQ(reads().error().code, Errc::access_denied);
  EXPECT_TRUE(sim::run(cluster.world, squashed.node, its.stop()));
  EXPECT_FALSE(its.source().is_lending());
  EXPECT_EQ(its.stats().loan_uses, 0u);
}

TEST_F(ProxyTree, LoansEndOnceOpensAreAudited) {
  auto& audited = cluster.add_client("audited", {.volume = "default"});
  audited.node.set_reactors(3);
  client::ProxyHost its(audited.node, *audited.fs);
  const auto reads = [&] {
    return client::testing::run_on_further_reactor<std::string>(
        cluster.world, audited.node,
        [&](runtime::Env& env) { return read_whole(its.source().here(env), "d/e/f", {}); });
  };
  cluster::Router& admin = *cluster.servers[0]->router;
  sim::Node& server = cluster.servers[0]->node;
  EXPECT_TRUE(
      sim::run(cluster.world, server, admin.call(ShardId{0}, meta::SetLevel{meta::kAuditLevel})).value());
  for (int round = 0; round < 3; ++round) {
    EXPECT_TRUE(reads());
    cluster.world.run_for(100ms);
  }
  const u64 calls = its.stats().main_calls;
  EXPECT_TRUE(reads());
  EXPECT_EQ(its.stats().main_calls, calls);
  const meta::SetOpenAudit audit{audited.fs->volume().id, true};
  EXPECT_TRUE(sim::run(cluster.world, server, admin.call(ShardId{0}, audit)).value());
  for (int step = 0; step < 60'000 && !audited.fs->audits_opens(); ++step) cluster.world.run_for(1ms);
  EXPECT_TRUE(reads() && reads());
  EXPECT_EQ(cluster.requests_of[meta::RecordOpen::kKind], 2u);
  EXPECT_TRUE(sim::run(cluster.world, audited.node, its.stop()));
}

TEST_F(ProxyTree, PlainWritesUseALoan) { EXPECT_EQ(write_thrice(0), 1u); }
TEST_F(ProxyTree, AppendsDoNot) { EXPECT_EQ(write_thrice(O_APPEND), 3u); }

}  // namespace
}  // namespace claudefs::access::path
