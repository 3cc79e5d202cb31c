// An NFS server over a cluster in memory, called without a network.
#pragma once

#include <gtest/gtest.h>

#include "access/nfs/v3/program.h"
#include "access/nfs/v4/program.h"
#include "client/tests/fake_cluster.h"
#include "meta/level.h"
#include "sim/run.h"

namespace claudefs::access::nfs::testing {

// Knows the user "bob" and the group "staff".
struct Directory final : runtime::Kerberos {
  Result<void> check() const override { return fail(Errc::not_configured); }
  runtime::KerberosAnswer accept(ByteSpan) const override { return {}; }
  Result<std::optional<runtime::SystemUser>> find_user(const std::string& name) const override {
    if (!answers) return fail(Errc::unavailable);
    return name == "bob" ? std::optional(runtime::SystemUser{1001, 100, {}}) : std::nullopt;
  }
  Result<std::optional<u32>> find_group(const std::string& name) const override {
    return name == "staff" ? std::optional(u32{50}) : std::nullopt;
  }
  bool answers = true;
};

class NfsServer : public ::testing::Test, public Volumes {
 public:
  void SetUp() override {
    client::Options options;
    options.names = client::NameSync::sync;
    options.silent_after = std::chrono::seconds(4);
    options.leaves_locks = level > 1;
    if (level > 1)
      ASSERT_TRUE(sim::run(world, node, cluster.router.call(ShardId{0}, meta::SetLevel{level})).value());
    fs = cluster.mount(node, options);
    ASSERT_TRUE(sim::run(world, node, fs->start()).value());
    rules = {{"default", "", {"10.0.0.0/8"}, false, meta::Squash::none}};
    refresh();
  }
  void TearDown() override {
    wait(nfs4.stop());
    wait(context.open.close_idle(true));
    EXPECT_TRUE(sim::run(world, node, fs->stop()).value());
  }
  runtime::Task<Result<meta::Exports>> exports() override {
    co_return meta::Exports{rules, security, export_options};
  }
  runtime::Task<Result<client::FileSystem*>> open(std::string) override { co_return fs.get(); }

  void wait(runtime::Task<void> task) { ASSERT_TRUE(sim::run(world, node, std::move(task))); }
  void refresh() { ASSERT_TRUE(sim::run(world, node, context.exports.refresh()).value()); }
  Buffer root() const {
    const Share& share = *context.exports.all().at(0);
    return context.handle_of(share, share.root);
  }
  Call call(u32 procedure, XdrWriter arguments) {
    Call out;
    out.id = ++calls;
    out.procedure = procedure;
    out.who = who;
    out.peer = peer;
    out.at = local_address;
    out.reserved_port = reserved_port;
    out.connection = connection;
    out.arguments = Buffer::join(std::move(arguments).finish());
    return out;
  }
  XdrReader answer(Program& program, Call asked) {
    const Answer got = sim::run(world, node, program.answer(std::move(asked))).value();
    EXPECT_EQ(got.accepted, Accepted::success);
    return XdrReader(Buffer::join(got.body));
  }

  sim::World world{1};
  sim::Node& node = world.add_node("gateway");
  client::testing::FakeCluster cluster{node};
  std::unique_ptr<client::FileSystem> fs;
  std::vector<meta::Export> rules;
  std::vector<meta::Securities> security;  // of each rule
  std::vector<meta::ExportOptions> export_options;
  u32 level = 1;  // of the cluster
  std::string local_address;
  bool reserved_port = false;
  Directory system_users;
  detail::Context context{node, *this, "secret", &system_users};
  v3::Nfs3 nfs3{context};
  v4::Nfs4 nfs4{context};
  Credentials who{true, 0, 0, {}};
  std::string peer = "10.1.2.3";
  std::shared_ptr<ClientCalls> connection;  // over which the calls come, if that matters
  u32 calls = 0;
};

}  // namespace claudefs::access::nfs::testing
