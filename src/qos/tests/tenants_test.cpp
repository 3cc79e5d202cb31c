// Goal: a tenant's volumes share one quota and one key, and share neither with others. Method: simulated
// nodes.
#include "meta/mounted_volume.h"
#include "meta/rights.h"
#include "qos/tests/rig.h"
#include "simulator/invariants.h"

namespace claudefs::qos {
namespace tenants_test {

TEST(Tenants, one_quota_covers_all_volumes) {
  TenantRig rig({.servers = 3, .clients = 0, .shards = 4});
  const meta::QuotaSubject subject = rig.tenants["a"].quota_subject();
  ASSERT_TRUE(rig.admin(meta::SetQuota{subject, {.hard = {3 << 20, 0}}}, meta::home_of(subject, 4)));
  for (const char* volume : {"a1", "b1"}) {
    rig.mount(volume);
    rig.write("f", Buffer::zeros(2_MiB));
  }
  rig.cluster.restart_server(*rig.cluster.servers()[0]);
  rig.world.run_for(std::chrono::seconds(15));
  rig.add_volume("a3");
  rig.mount("a3");
  rig.write("fits", Buffer::zeros(512_KiB));
  const Result<void> beyond = rig.run(rig.files().write(rig.create("f"), 0, Buffer::zeros(1_MiB)));
  ASSERT_FALSE(beyond);
  EXPECT_EQ(beyond.error().code, Errc::quota_exceeded);
  EXPECT_TRUE(beyond.error().text.contains("tenant 'a' has reached")) << beyond.error().text;
  const client::FileSystemUsage usage = rig.run(rig.files().usage(rig.root())).value();
  EXPECT_EQ(usage.total_bytes, 3_MiB);
  EXPECT_NEAR(usage.free_bytes, 512_KiB, 16_KiB);

  ASSERT_TRUE(rig.admin(meta::DeleteVolume{"a1", true}));
  rig.world.run_for(std::chrono::seconds(15));
  rig.write("fits-now", Buffer::zeros(2_MiB));
  rig.world.run_for(std::chrono::seconds(15));
  simulator::check_quota(rig.cluster, [](const std::string& text) { ADD_FAILURE() << text; });
}

TEST(Tenants, a_key_is_shared_within_a_tenant_and_ends_with_its_last_volume) {
  TenantRig rig;
  const auto key = [&](const char* name) {
    return rig.admin(meta::OpenSession{"test", false, rig.volumes[name]}).value().domain_key.bytes;
  };
  const auto first = key("a1");
  EXPECT_EQ(key("a2"), first);
  EXPECT_NE(key("b1"), first);
  EXPECT_NE(key("unbound"), first);
  EXPECT_EQ(rig.create_volume("b1", "a").error().code, Errc::exists);
  EXPECT_EQ(rig.admin(meta::DeleteTenant{"a"}).error().code, Errc::not_empty);
  for (const char* name : {"a1", "a2"}) ASSERT_TRUE(rig.admin(meta::DeleteVolume{name, true}));
  rig.add_volume("a3");
  EXPECT_NE(key("a3"), first);
}

TEST(Tenants, a_volume_that_was_mounted_keeps_its_key) {
  TenantRig rig;
  const VolumeId used = rig.admin(meta::CreateVolume{"used", {.dedupe = meta::Dedupe::volume}}).value().id;
  rig.mount("used");
  for (const char* name : {"used", meta::kDefaultVolumeName})
    EXPECT_EQ(rig.create_volume(name, "a").error().code, Errc::exists);
  EXPECT_EQ(
      std::ranges::count(rig.admin(meta::ListTenants()).value().volumes, used, &meta::TenantVolume::volume),
      0);
}

TEST(Tenants, no_replica_ever_has_a_new_volume_without_its_tenant) {
  TenantRig rig({.servers = 1, .clients = 0, .shards = 2});
  EXPECT_EQ(rig.create_volume("new", "typo").error().code, Errc::not_found);
  EXPECT_EQ(rig.create_volume("new", "a", meta::Dedupe::cluster).error().code, Errc::not_permitted);
  EXPECT_FALSE(rig.admin(meta::FindVolume{"new"}));
  meta::ShardMachine& shard = *rig.cluster.servers()[0]->node->service().machine(ShardId{0});
  for (const std::string name : {"a3", "a4", "a5", "a6"}) {
    rig.machines.back().scope->spawn([](runtime::Task<Result<meta::Volume>> creation) -> runtime::Task<void> {
      (void)co_await std::move(creation);
    }(rig.files().create_tenant_volume({name, {.dedupe = meta::Dedupe::volume}}, "a", true)));
    const auto find = [&] {
      return shard.query(meta::FindVolume::kKind, wire::encode(meta::FindVolume{name}));
    };
    ASSERT_TRUE(rig.world.run_until([&] { return find().has_value(); }, std::chrono::seconds(5)));
    EXPECT_EQ(wire::decode<meta::MountedVolume>(*find()).value().tenant, rig.tenants["a"].id);
  }
  rig.world.run_for(std::chrono::seconds(5));
  simulator::check_quota(rig.cluster, [](const std::string& text) { ADD_FAILURE() << text; });
}

TEST(Tenants, a_confined_client_learns_no_names_or_usage_of_others) {
  TenantRig rig({.servers = 1, .clients = 0, .shards = 1, .tls = true, .enrolled = true});
  auto settings = rig.cluster.mount_settings("a1");
  const net::Subject subject{
      net::Subject::Kind::client, {}, 7, meta::format_rights({"confined", {rig.volumes["a1"]}})};
  settings.identity.enrolled = std::make_shared<const net::Credentials>(
      net::Authority::of(rig.cluster.spec().id, rig.cluster.spec().secret).issue_own(subject));
  const auto mount = rig.run(simulator::mount_at(rig.machines.back().node, settings));
  cluster::RequestId id;
  const auto call = [&](auto op) { return rig.run(mount->router().call({}, op, id)); };
  EXPECT_FALSE(call(meta::FindVolume{"typo"}).error().text.contains("b1"));
  id.session = call(meta::OpenSession{"test", true, rig.volumes["a1"]}).value().session;
  EXPECT_TRUE(rig.run(mount->files().usage(mount->files().volume().root)));
  EXPECT_TRUE(call(AcquireCredit()));
  for (const auto& other :
       {rig.tenants["b"].quota_subject(), meta::QuotaSubject{.volume = rig.volumes["b1"]}})
    EXPECT_EQ(call(meta::QuotaState{other, true}).error().code, Errc::access_denied);
  for (const auto& [name, tenant] : rig.tenants) {
    const meta::QuotaState through_own_volume{{meta::QuotaKind::tenant, rig.volumes["a1"], tenant.id}, true};
    EXPECT_EQ(call(through_own_volume).value().use.inodes, name == "a" ? 2 : 0);
  }
  EXPECT_EQ(call(meta::ListTenants()).error().code, Errc::access_denied);
  EXPECT_EQ(call(meta::SetQos()).error().code, Errc::access_denied);
  EXPECT_EQ(call(GetStatus()).error().code, Errc::access_denied);
}

}  // namespace tenants_test
}  // namespace claudefs::qos
