// Goal: a token lets in one machine, in time; an enrolled client does what its rights say and nothing else.
// Method: the state machine of shard 0, and every kind of request against rights that forbid it.
#include <gtest/gtest.h>

#include "meta/client_admin.h"
#include "meta/clients.h"
#include "meta/ops/spanning_steps.h"
#include "meta/rights.h"
#include "meta/service/client_guard.h"
#include "meta/session_volume.h"
#include "meta/steps.h"
#include "meta/tests/every_struct.h"
#include "meta/tests/one_shard.h"
#include "meta/volumes.h"
#include "wire/tests/golden.h"

namespace claudefs::meta::testing {
namespace clients_test {

TokenHash hash(u8 value) {
  TokenHash out{};
  out[0] = std::byte{value};
  return out;
}
constexpr u64 kStart = 1'700'000'000;  // when the clock of OneShard begins

MakeToken token_for(u8 value, u64 until) { return {hash(value), Enrols::client, "name=a", until}; }

TEST(Clients, a_token_lets_one_machine_in) {
  OneShard shard;
  ASSERT_TRUE(shard.run(token_for(1, kStart + 3600)).has_value());
  EXPECT_EQ(shard.run(token_for(1, kStart + 3600)).error().code, Errc::exists);
  EXPECT_EQ(shard.run(UseToken{hash(9), hash(100), "h"}).error().code, Errc::access_denied);
  const UseToken::Reply first = shard.run(UseToken{hash(1), hash(100), "host1"}).value();
  EXPECT_EQ(first.client, 1u);
  EXPECT_EQ(first.rights, "name=a");
  EXPECT_EQ(shard.run(UseToken{hash(1), hash(100), "host1"})->client, 1u);  // the answer was lost
  EXPECT_EQ(shard.run(UseToken{hash(1), hash(101), "host2"}).error().code, Errc::access_denied);
  const ListClients::Reply all = shard.ask(ListClients{}).value();
  ASSERT_EQ(all.clients.size(), 1u);
  EXPECT_TRUE(all.end);
  EXPECT_EQ(all.clients[0].host, "host1");
  EXPECT_EQ(all.clients[0].since, kStart);
  EXPECT_FALSE(all.clients[0].revoked);
  EXPECT_TRUE(shard.ask(ListClients{1})->clients.empty());
}

TEST(Clients, only_unused_tokens_are_listed_and_cancelled) {
  OneShard shard;
  for (const u8 each : {1, 2, 3}) ASSERT_TRUE(shard.run(token_for(each, kStart + 3600)).has_value());
  ASSERT_TRUE(shard.run(UseToken{hash(1), hash(100), "h"}).has_value());
  EXPECT_EQ(shard.ask(ListJoinTokens{})->tokens.size(), 2u);
  EXPECT_EQ(shard.ask(ListJoinTokens{hash(3)})->tokens.at(0).hash, hash(3));
  EXPECT_EQ(shard.run(CancelJoinToken{hash(1)}).error().code, Errc::invalid_argument);
  ASSERT_TRUE(shard.run(CancelJoinToken{hash(2)}).has_value());
  EXPECT_EQ(shard.run(UseToken{hash(2), hash(101), "h"}).error().code, Errc::access_denied);
}

TEST(Golden, AdministrationOfClients) {
  wire::GoldenLines lines("client_admin.txt");
  lines.check_with_reply<ListJoinTokens>("ListJoinTokens");
  lines.check<CancelJoinToken>("CancelJoinToken");
  lines.check<SetClientRights>("SetClientRights");
}

TEST(Clients, a_token_ends) {
  OneShard shard;
  ASSERT_TRUE(shard.run(token_for(1, kStart + 3600)).has_value());
  shard.milliseconds = 3'600'000;
  EXPECT_EQ(shard.run(UseToken{hash(1), hash(100), "h"}).error().code, Errc::access_denied);
  ASSERT_TRUE(shard.run(token_for(2, kStart + 7200)).has_value());  // sweeps the first one away
  EXPECT_TRUE(shard.run(token_for(1, kStart + 7200)).has_value());
}

TEST(Clients, a_node_gets_no_number_of_a_client) {
  OneShard shard;
  ASSERT_TRUE(shard.run(MakeToken{hash(1), Enrols::node, "", kStart + 60}).has_value());
  EXPECT_EQ(shard.run(UseToken{hash(1), hash(100), "h"})->client, 0u);
  EXPECT_TRUE(shard.ask(ListClients{})->clients.empty());
}

TEST(Rights, survive_a_round_trip) {
  const Rights all{.name = "web-1.example_x",
                   .volumes = {VolumeId{3}, VolumeId{70'000}},
                   .read_only = true,
                   .squash_root = false,
                   .uids = {{1000, 1999}, {5, 5}}};
  EXPECT_EQ(parse_rights(format_rights(all)).value(), all);
  const Rights plain{.name = "a", .volumes = {}, .read_only = false, .squash_root = true, .uids = {}};
  EXPECT_EQ(parse_rights(format_rights(plain)).value(), plain);
  for (const char* wrong : {"", "name=", "name=a b", "volumes=3", "name=a&volumes=x", "name=a&uids=9-1",
                            "name=a&more", "name=a&uids=1-2-3", "name=a&uids=4294967296"})
    EXPECT_EQ(parse_rights(wrong).error().code, Errc::invalid_argument) << wrong;
}

class Guard : public ::testing::Test {
 protected:
  Guard() { register_namespace(table); }
  net::Subject client(const Rights& rights) {
    return {.kind = net::Subject::Kind::client, .node = {}, .client = 7, .rights = format_rights(rights)};
  }
  template <class Op>
  Result<void> check(const Rights& rights, SessionId session, Op op) {
    cluster::ShardRequest request{ShardId{0}, Op::kKind, {session, 1, 1}, wire::encode(op)};
    return check_rights(client(rights), table, request);
  }
  const SessionId in_volume_3{session_bits_of(VolumeId{3}) | kSquashedSession | 5};
  const SessionId in_volume_4{session_bits_of(VolumeId{4}) | kSquashedSession | 6};
  OperationTable table;
};

TEST_F(Guard, clients_restore_quotas_only_in_their_volumes_and_as_their_users) {
  const Rights rights{
      .name = "a", .volumes = {VolumeId{3}}, .read_only = false, .squash_root = true, .uids = {}};
  EXPECT_FALSE(check(rights, {}, RestoreQuota{{QuotaKind::directory, VolumeId{4}, 9}}));
  cluster::ShardRequest request{ShardId{0},
                                RestoreQuota::kKind,
                                {},
                                wire::encode(RestoreQuota{{QuotaKind::directory, VolumeId{3}, 9}})};
  ASSERT_TRUE(check_rights(client(rights), table, request));
  EXPECT_EQ(wire::decode<RestoreQuota>(request.body)->caller.uid, kNobody);
  EXPECT_EQ(table.use_by_clients(RestoreXattr::kKind), ClientUse::nothing);
}

// What is new is closed to clients until somebody opens it.
TEST_F(Guard, clients_do_not_administer) {
  const Rights all{.name = "a", .volumes = {}, .read_only = false, .squash_root = false, .uids = {}};
  u64 open = 0;
  const auto try_kind = [&](u16 kind) {
    cluster::ShardRequest request{ShardId{0}, kind, {in_volume_3, 1, 1}, {}};
    const Result<void> allowed = check_rights(client(all), table, request);
    const bool refused = !allowed && allowed.error().text.find("not administer") != std::string::npos;
    EXPECT_EQ(refused, table.use_by_clients(kind) == ClientUse::nothing) << kind;
    open += refused ? 0 : 1;
  };
  const auto try_op = [&]<class Op>(Op) {
    if constexpr (requires { Op::kKind; }) try_kind(Op::kKind);
  };
#define CFS_TRY(Op) try_op(Op{});
  CFS_META_OPERATIONS(CFS_TRY)
#undef CFS_TRY
  EXPECT_GE(open, 30u);
  for (const u16 kind :
       {CreateVolume::kKind, DeleteVolume::kKind, SetVolume::kKind, SetQuota::kKind, AddNode::kKind,
        DrainNode::kKind, MakeToken::kKind, UseToken::kKind, RevokeClient::kKind, AdmitSession::kKind,
        Deliver::kKind, Prepare::kKind, PutNodes::kKind, ChunkDeltas::kKind})
    EXPECT_EQ(table.use_by_clients(kind), ClientUse::nothing) << kind;
}

TEST_F(Guard, a_volume_that_was_not_given_stays_closed) {
  const Rights rights{
      .name = "a", .volumes = {VolumeId{3}}, .read_only = false, .squash_root = true, .uids = {}};
  EXPECT_TRUE(check(rights, in_volume_3, Lookup{kRootInode, "x"}).has_value());
  EXPECT_EQ(check(rights, in_volume_4, Lookup{kRootInode, "x"}).error().code, Errc::access_denied);
  EXPECT_EQ(check(rights, SessionId{}, Lookup{kRootInode, "x"}).error().code, Errc::access_denied);
  EXPECT_TRUE(check(rights, {}, NoteUnrecordedReads{VolumeId{3}}).has_value());
  EXPECT_EQ(check(rights, {}, NoteUnrecordedReads{VolumeId{4}}).error().code, Errc::access_denied);
  EXPECT_TRUE(check(rights, in_volume_3, NameLockHolder{}).has_value());
  EXPECT_EQ(check(rights, in_volume_4, NameLockHolder{}).error().code, Errc::access_denied);
  OpenSession open;
  open.volume = VolumeId{3};
  EXPECT_TRUE(check(rights, {}, open).has_value());
  open.volume = VolumeId{4};
  EXPECT_EQ(check(rights, {}, open).error().code, Errc::access_denied);
  open.volume = VolumeId{};
  EXPECT_EQ(check(rights, {}, open).error().code, Errc::access_denied);
}

TEST_F(Guard, a_client_learns_only_whether_its_volume_is_paired) {
  const Rights rights{
      .name = "a", .volumes = {VolumeId{3}}, .read_only = false, .squash_root = true, .uids = {}};
  EXPECT_TRUE(check(rights, {}, ReadQueue{VolumeId{3}, ReadQueue::kAfterAll}).has_value());
  EXPECT_FALSE(check(rights, {}, ReadQueue{VolumeId{4}, ReadQueue::kAfterAll}).has_value());
  EXPECT_FALSE(check(rights, {}, ReadQueue{VolumeId{3}, 0, 10}).has_value());
}

TEST_F(Guard, a_reader_changes_nothing) {
  const Rights rights{.name = "a", .volumes = {}, .read_only = true, .squash_root = true, .uids = {}};
  EXPECT_TRUE(check(rights, in_volume_3, Lookup{kRootInode, "x"}).has_value());
  EXPECT_EQ(check(rights, in_volume_3, Create{kRootInode, "x"}).error().code, Errc::read_only);
  EXPECT_EQ(check(rights, in_volume_3, ApplySteps{}).error().code, Errc::read_only);
  EXPECT_EQ(check(rights, in_volume_3, TimedWrite{}).error().code, Errc::read_only);
}

TEST_F(Guard, root_is_nobody_unless_it_was_given) {
  const Rights rights{.name = "a", .volumes = {}, .read_only = false, .squash_root = true, .uids = {}};
  cluster::ShardRequest request{ShardId{0}, OpenSession::kKind, {}, wire::encode(OpenSession{})};
  ASSERT_TRUE(check_rights(client(rights), table, request).has_value());
  EXPECT_TRUE(wire::decode<OpenSession>(request.body)->squash_root);
  const SessionId as_root{session_bits_of(VolumeId{3}) | 5};
  EXPECT_EQ(check(rights, as_root, Lookup{kRootInode, "x"}).error().code, Errc::access_denied);
}

TEST_F(Guard, a_client_speaks_for_its_users_only) {
  const Rights rights{
      .name = "a", .volumes = {}, .read_only = false, .squash_root = true, .uids = {{1000, 1999}}};
  const auto as = [](u32 uid) {
    Create op{kRootInode, "x"};
    op.caller = Caller{uid, 100, {}};
    return op;
  };
  EXPECT_TRUE(check(rights, in_volume_3, as(1500)).has_value());
  EXPECT_TRUE(check(rights, in_volume_3, as(0)).has_value());  // is nobody there
  EXPECT_TRUE(check(rights, in_volume_3, as(kNobody)).has_value());
  EXPECT_EQ(check(rights, in_volume_3, as(2000)).error().code, Errc::access_denied);
  ApplySteps steps;
  steps.steps.push_back({Create::kKind, wire::encode(as(1500)), {}, InodeId{9}});
  EXPECT_TRUE(check(rights, in_volume_3, steps).has_value());
  steps.steps.push_back({Create::kKind, wire::encode(as(2000)), {}, InodeId{10}});
  EXPECT_EQ(check(rights, in_volume_3, steps).error().code, Errc::access_denied);
  for (const u32 user : {1500u, 2000u}) {
    const SpanningStep spanning{Unlink::kKind, wire::encode(Unlink{.caller = as(user).caller})};
    const ApplySteps batch{{{SpanningStep::kKind, wire::encode(spanning)}}, {ShardId{1}}};
    EXPECT_EQ(check(rights, in_volume_3, batch).has_value(), user == 1500);
  }
  // These name a session of their own.
  EXPECT_FALSE(check(rights, in_volume_3, PrepareSteps{}).has_value());
  EXPECT_FALSE(check(rights, in_volume_3, CommitSteps{}).has_value());
}

TEST_F(Guard, a_client_ends_no_session_but_its_own) {
  const Rights rights{.name = "a", .volumes = {}, .read_only = false, .squash_root = true, .uids = {}};
  EXPECT_TRUE(check(rights, in_volume_3, FenceSession{in_volume_3}).has_value());
  EXPECT_EQ(check(rights, in_volume_3, FenceSession{in_volume_4}).error().code, Errc::access_denied);
}

TEST(Clients, learn_only_the_id_of_a_volume_that_they_may_not_mount) {
  net::Subject from;
  from.kind = net::Subject::Kind::client;
  from.rights = format_rights({.name = "a", .volumes = {VolumeId{3}}});
  for (const VolumeId id : {VolumeId{3}, VolumeId{4}}) {
    const Volume whole{.id = id, .name = "v", .root = InodeId{7}, .version = 9}, bare{.id = id, .name = "v"};
    cluster::ShardReply reply{.body = wire::encode(whole)};
    hide_other_volumes(from, FindVolume::kKind, reply);
    EXPECT_EQ(reply.body.text(), wire::encode(id == VolumeId{3} ? whole : bare).text());
  }
}

}  // namespace clients_test
}  // namespace claudefs::meta::testing
