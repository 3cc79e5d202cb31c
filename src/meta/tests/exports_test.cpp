// Goal: the cluster keeps what is exported, one entry for each directory. Method: the state machine of shard
// 0.
#include "meta/exports.h"

#include <gtest/gtest.h>

#include "meta/level.h"
#include "meta/tests/one_shard.h"

namespace claudefs::meta::testing {
namespace exports_test {

Export of(std::string volume, std::string directory, std::string network) {
  return {std::move(volume), std::move(directory), {std::move(network)}, false, Squash::root};
}

TEST(Exports, are_kept_in_order_and_replaced) {
  OneShard shard;
  EXPECT_TRUE(shard.ask(ListExports{})->all.empty());
  ASSERT_TRUE(shard.run(SetExport{of("default", "b", "10.0.0.0/8")}));
  ASSERT_TRUE(shard.run(SetExport{of("default", "", "10.0.0.0/8")}));
  Export changed = of("default", "b", "192.0.2.1");
  changed.read_only = true;
  changed.squash = Squash::all;
  ASSERT_TRUE(shard.run(SetExport{changed}));
  EXPECT_EQ(shard.ask(ListExports{})->all, (std::vector{of("default", "", "10.0.0.0/8"), changed}));
}

TEST(Exports, require_reserved_ports_in_new_clusters_and_keep_their_setting) {
  for (const bool is_new : {true, false}) {
    OneShard shard;
    ASSERT_TRUE(shard.run(SetLevel{3, is_new}));
    const auto ports_after = [&](ClientPorts asked) {
      EXPECT_TRUE(shard.run(SetExport{of("default", "", "10.0.0.0/8"), {}, {.ports = asked}}));
      return shard.ask(ListExports{})->options_of(0).ports;
    };
    EXPECT_EQ(ports_after(ClientPorts::unset), is_new ? ClientPorts::reserved : ClientPorts::unset);
    const auto warns = [&] {
      std::vector<cluster::Alert> alerts;
      add_export_alerts(shard.machine->reader(), alerts);
      return !alerts.empty();
    };
    EXPECT_EQ(warns(), !is_new);
    EXPECT_EQ(ports_after(ClientPorts::any), ClientPorts::any);
    EXPECT_FALSE(warns());
    EXPECT_EQ(ports_after(ClientPorts::unset), ClientPorts::any);
  }
}

TEST(Exports, are_removed_by_their_place) {
  OneShard shard;
  ASSERT_TRUE(shard.run(SetExport{of("default", "a", "10.0.0.0/8")}));
  EXPECT_EQ(code_of(shard.run(RemoveExport{"default", ""})), Errc::not_found);
  ASSERT_TRUE(shard.run(RemoveExport{"default", "a"}));
  EXPECT_TRUE(shard.ask(ListExports{})->all.empty());
}

TEST(Exports, keep_their_security_when_others_come_and_go) {
  OneShard shard;
  const Securities safe = {Security::krb5p, Security::krb5i};
  ASSERT_TRUE(shard.run(SetExport{of("default", "m", "10.0.0.0/8"), safe}));
  ASSERT_TRUE(shard.run(SetExport{of("default", "z", "10.0.0.0/8"), {Security::krb5}}));
  ASSERT_TRUE(shard.run(SetExport{of("default", "a", "10.0.0.0/8"), {}}));
  EXPECT_EQ(shard.ask(ListExports{})->security, (std::vector<Securities>{{}, safe, {Security::krb5}}));
  ASSERT_TRUE(shard.run(RemoveExport{"default", "a"}));
  ASSERT_TRUE(shard.run(SetExport{of("default", "z", "10.0.0.0/8"), {}}));
  EXPECT_EQ(shard.ask(ListExports{})->security, (std::vector<Securities>{safe, {}}));
}

struct OlderExports {
  std::vector<Export> all;
  static auto fields(auto& self) { return field_list(self.all); }
};
TEST(Exports, of_an_older_row_believe_their_clients) {
  const Buffer row = wire::encode(OlderExports{{of("default", "", "10.0.0.0/8")}});
  const Result<Exports> read = wire::decode<Exports>(row);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->all.size(), 1u);
  EXPECT_TRUE(read->security.empty());
}

TEST(Exports, refuse_unknown_security) {
  OneShard shard;
  for (const Securities& wrong : {Securities{Security::krb5, Security::krb5}, Securities{Security{4}}})
    EXPECT_EQ(code_of(shard.run(SetExport{of("default", "", "10.0.0.0/8"), wrong})), Errc::invalid_argument);
}

TEST(Exports, need_a_volume_and_clients) {
  OneShard shard;
  EXPECT_EQ(code_of(shard.run(SetExport{of("", "", "10.0.0.0/8")})), Errc::invalid_argument);
  EXPECT_EQ(code_of(shard.run(SetExport{Export{"default", "", {}, false, Squash::root}})),
            Errc::invalid_argument);
}

}  // namespace exports_test
}  // namespace claudefs::meta::testing
