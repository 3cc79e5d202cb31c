// Goal: nobody comes in without leave. Method: on a whole cluster, everybody who may not tries every call and
// every operation that there is, and then the files are as before.
#include <gtest/gtest.h>

#include "base/log.h"
#include "cluster/enrolment.h"
#include "data/messages.h"
#include "data/scrub.h"
#include "meta/tests/every_struct.h"
#include "sim/run.h"
#include "simulator/stage.h"

namespace claudefs::simulator {
namespace {

using namespace std::chrono_literals;
using net::Identity;
using net::Subject;
using What = Step::What;
constexpr i64 kDay = 86'400'000'000'000;

struct Intruder {
  const char* name;
  Identity identity;
  bool comes_in = false;  // it has a good certificate, for something else
};

struct Intruders : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    stage.start_servers();
    client = stage.cluster.clients()[0].get();
    ASSERT_TRUE(stage.start(*client));
    Script script{{What::create, "a"}, {What::write, "a", {}, 0, 100'000}, {What::close, "a"}};
    stage.perform(*client, stage.workload.perform_script(client, std::move(script)), 1min,
                  "a file is written");
  }
  void TearDown() override {
    stage.perform(*client, stage.workload.audit(client), 1min, "the file is read");
    for (const std::string& violation : stage.report.violations) ADD_FAILURE() << violation;
  }

  Identity with_certificate(const std::string& secret, const Subject& subject, i64 from, i64 until) {
    const cluster::ClusterSpec& spec = stage.cluster.spec();
    const net::Authority authority = net::Authority::of(spec.id, secret);
    net::Credentials own{.certificate = {}, .key = net::make_key(), .authority = {}};
    const i64 now = client->machine->wall_now().ns;
    own.certificate =
        authority.issue(net::public_key_of(own.key).value(), subject, {{now + from}, {now + until}}).value();
    own.authority = net::Authority::of(spec.id, spec.secret).certificate();  // he believes the servers
    Identity out{.cluster = spec.id, .node = subject.node, .secret = {}};
    out.tls = Identity::Tls::required;
    out.enrolled = std::make_shared<const net::Credentials>(std::move(own));
    return out;
  }
  std::vector<Intruder> all() {
    const cluster::ClusterSpec& spec = stage.cluster.spec();
    const std::string other = "another secret";
    const Subject reader{
        .kind = Subject::Kind::client, .node = {}, .client = 5, .rights = "name=a&volumes=77&ro"};
    const Subject node{.kind = Subject::Kind::node, .node = NodeId{2}, .client = 0, .rights = {}};
    const Subject admin{.kind = Subject::Kind::admin, .node = {}, .client = 0, .rights = {}};
    Subject odd = reader;
    odd.rights = "name=a&everything";
    Identity guest;
    guest.tls = Identity::Tls::required;
    guest.guest_of = net::fingerprint_of(net::Authority::of(spec.id, spec.secret).certificate()).value();
    Identity posing = with_certificate(spec.secret, reader, -kDay, kDay);
    posing.node = NodeId{2};
    return {
        {"somebody without a certificate", guest, true},
        {"another cluster's admin", with_certificate(other, admin, -kDay, kDay)},
        {"another cluster's node", with_certificate(other, node, -kDay, kDay)},
        {"another cluster's client", with_certificate(other, reader, -kDay, kDay)},
        {"a client whose time is over", with_certificate(spec.secret, reader, -2 * kDay, -kDay)},
        {"a client whose time has not come", with_certificate(spec.secret, reader, kDay, 2 * kDay)},
        {"a client that says it is a node", posing},
        {"who guesses the secret", Identity{.cluster = spec.id, .node = {}, .secret = other}},
        {"a client of another volume", with_certificate(spec.secret, reader, -kDay, kDay), true},
        {"a client with rights that nobody knows", with_certificate(spec.secret, odd, -kDay, kDay), true}};
  }
  Result<net::Reply> call(net::Client& rpc, u16 method, Buffer body) {
    auto done = sim::run(stage.cluster.world(), *client->machine,
                         rpc.call("server1:7000", method, std::move(body), {}, 5s));
    return done ? std::move(*done) : Result<net::Reply>(fail(Errc::timed_out));
  }

  Stage stage{3, 1, {}, false, 0, false, true};
  Client* client = nullptr;
};

TEST_F(Intruders, no_call_is_answered) {
  const std::vector<u16> methods = {0x0101,
                                    0x0102,
                                    0x0103,
                                    0x0104,
                                    0x0201,
                                    data::JournalDrop::kMethod,
                                    data::SealFromJournal::kMethod,
                                    data::ShardRemove::kMethod,
                                    data::ShardHolds::kMethod,
                                    data::SumStrips::kMethod,
                                    data::SweepStrips::kMethod,
                                    data::Scrub::kMethod,
                                    meta::AskSessions::kMethod};
  std::size_t tried = 0;
  for (Intruder& intruder : all()) {
    const auto rpc = net::Client::create(*client->machine, intruder.identity);
    for (const u16 method : methods) {
      const Result<net::Reply> answer = call(*rpc, method, {});
      ASSERT_FALSE(answer.has_value()) << intruder.name << ", method " << method;
      EXPECT_EQ(answer.error().code, Errc::access_denied)
          << intruder.name << ", method " << method << ": " << answer.error().to_string();
      ++tried;
    }
    (void)sim::run(stage.cluster.world(), *client->machine, rpc->stop());
  }
  EXPECT_GE(tried, 100u);
}

// A client that may use all files still has no say over the sessions of others.
TEST_F(Intruders, no_session_of_another_is_ended) {
  const cluster::ClusterSpec& spec = stage.cluster.spec();
  const auto admin = net::Client::create(*client->machine, {spec.id, NodeId{}, spec.secret});
  const net::Reply told = call(*admin, meta::AskSessions::kMethod, wire::encode(meta::AskSessions())).value();
  const auto sessions = wire::decode<meta::AskSessions::Reply>(told.body).value().sessions;
  ASSERT_FALSE(sessions.empty());
  const SessionId victim = sessions.front().id;
  const Subject other{.kind = Subject::Kind::client, .node = {}, .client = 6, .rights = "name=b&root"};
  const auto rpc = net::Client::create(*client->machine, with_certificate(spec.secret, other, -kDay, kDay));
  for (const u16 shard : {0, 1}) {
    const Buffer fence = wire::encode(meta::FenceSession{victim});
    const cluster::ShardRequest request{ShardId{shard}, meta::FenceSession::kKind, {victim, 0, 0}, fence};
    const net::Reply answer = call(*rpc, cluster::ShardRequest::kMethod, wire::encode(request)).value();
    EXPECT_EQ(wire::decode<cluster::ShardReply>(answer.body).value().code, Errc::access_denied);
  }
  const Buffer alive = wire::encode(meta::KeepAlive{victim, {}, {}});
  EXPECT_EQ(call(*rpc, meta::KeepAlive::kMethod, alive).error().code, Errc::access_denied);
  for (const auto& each : {admin.get(), rpc.get()})
    (void)sim::run(stage.cluster.world(), *client->machine, each->stop());
}

// Those with a good certificate for something else come as far as the operations.
TEST_F(Intruders, no_operation_is_performed) {
  for (Intruder& intruder : all()) {
    if (!intruder.comes_in) continue;
    const auto rpc = net::Client::create(*client->machine, intruder.identity);
    const auto try_op = [&]<class Op>(const Op& op) {
      if constexpr (requires { Op::kKind; }) {
        if (Op::kKind == meta::FindVolume::kKind || Op::kKind == meta::ShardUsage::kKind)
          return;  // show no content
        cluster::ShardRequest request{ShardId{0}, Op::kKind, {}, wire::encode(op)};
        const Result<net::Reply> answer = call(*rpc, cluster::ShardRequest::kMethod, wire::encode(request));
        if (!answer) return;
        const auto reply = wire::decode<cluster::ShardReply>(answer->body).value();
        EXPECT_TRUE(reply.code == Errc::access_denied || reply.code == Errc::read_only ||
                    reply.code == Errc::invalid_argument)
            << intruder.name << ", kind " << Op::kKind << ": " << name_of(reply.code) << " " << reply.text;
      }
    };
#define CFS_TRY(Op) try_op(meta::Op{});
    CFS_META_OPERATIONS(CFS_TRY)
#undef CFS_TRY
    (void)sim::run(stage.cluster.world(), *client->machine, rpc->stop());
  }
}

}  // namespace
}  // namespace claudefs::simulator
