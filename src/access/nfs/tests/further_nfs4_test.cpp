// Goal: a further reactor answers the compounds of NFS 4 that only read, byte for byte as the main one does,
// and shares the slots, state IDs and lease of their client with it.
#include "access/nfs/detail/further_reactors.h"
#include "access/nfs/tests/nfs4_client.h"
#include "client/tests/on_reactor.h"
#include "meta/acl.h"

namespace claudefs::access::nfs {
namespace further_nfs4_test {

using namespace std::chrono_literals;
using runtime::Task;
using v4::Op;
using v4::Operations;
using v4::Stateid;
using v4::Status;

struct DeafClient final : ClientCalls {
  Task<Result<Buffer>> call(OutgoingCall, runtime::Duration) override { co_return fail(Errc::timed_out); }
  bool has_ended() const override { return ended; }
  bool ended = false;
};

class Nfs4FurtherReactor : public testing::Nfs4Client {
 protected:
  enum Where { kFurther, kFurtherAndMain, kMain };
  static constexpr std::size_t kUpToFlags = 56;  // of an answer; they end the result of SEQUENCE

  void SetUp() override {
    level = 3;
    node.set_reactors(3);
    connection = back_channel;
    Nfs4Client::SetUp();
    further.emplace(context, "secret", nfs3, nfs4, [](const std::string&) { ADD_FAILURE(); });
    const Stateid writer = open_file("f");
    write(writer, "content");
    EXPECT_EQ(close(writer), Status::ok);
    inode = ok(fs->resolve("f")).id;
    ok(fs->set_attributes(inode, {.mode = 0640}));
    wait(context.open.close_idle(true));
    world.run_for(11s);  // until then, a new client may rely on lost delegations
  }
  void TearDown() override {
    wait(further->stop());
    Nfs4Client::TearDown();
  }
  template <class T>
  T ok(Task<Result<T>> task) {
    return sim::run(world, node, std::move(task)).value().value();
  }

  static Task<Result<Answer>> ask_there(FurtherProgram program, runtime::Env* env, Call call) {
    std::optional<Task<Answer>> answering = program(*env, std::move(call));
    if (!answering) co_return fail(Errc::unsupported);
    co_return co_await std::move(*answering);
  }
  Call call_of(Operations request) {
    Call asked = call(1, std::move(request).finish());
    asked.program = nfs4.number();
    asked.version = 4;
    return asked;
  }
  // As over a connection of a further reactor. Sets `where` and `status`.
  std::string send(const Operations& request) {
    const Call asked = call_of(request);
    const u64 before = further->stats().main_calls;
    const Result<Answer> there = client::testing::run_on_further_reactor<Answer>(
        world, node, [&](runtime::Env& env) { return ask_there(further->program(), &env, asked); });
    where = !there ? kMain : further->stats().main_calls == before ? kFurther : kFurtherAndMain;
    const Buffer body = there ? Buffer::join(there->body) : answer(nfs4, asked).rest();
    XdrReader(body).get(status);
    return std::string(body.text());
  }
  // Sends the operations until the loans have settled, and compares each answer with the main reactor's.
  Status compare(const Operations& operations) {
    for (int round = 0; round < 4; ++round) {
      const std::string there = send(with_session().then(operations));
      const Buffer here = answer(nfs4, call_of(with_session().then(operations))).rest();
      if (where != kMain) EXPECT_EQ(there.substr(kUpToFlags - 4), here.text().substr(kUpToFlags - 4));
      world.run_for(20ms);
    }
    return status;
  }
  Operations reading(Stateid id) {
    if (!id.is_bypass()) id.sequence = 0;
    return Operations().then(Op::put_handle, file).then(Op::read, id, u64{0}, u32{100});
  }
  Operations finding() {
    v4::Bitmap wanted;
    for (const u32 number : {v4::kChange, v4::kSize, v4::kAcl, v4::kHandle, v4::kMode})
      v4::add(wanted, number);
    Operations all;
    all.then(Op::put_handle, root()).then(Op::lookup, std::string("f")).then(Op::get_handle);
    return all.then(Op::access, u32{63}).then(Op::get_attributes, wanted);
  }
  Stateid open_for_reading(u32 wish, u32 denies = 0) {
    Operations all = with_session();
    all.then(Op::put_handle, file);
    XdrReader in =
        ask(all.then(Op::open, u32{0}, 1 | wish, denies, u64{0}, std::string("p"), u32{0}, u32{4}));
    skip_sequence(in);
    skip(in, Op::put_handle);
    skip(in, Op::open);
    const Stateid opened = read_xdr<Stateid>(in).value();
    (void)read_xdr<v4::Change>(in);
    in.number();
    (void)read_xdr<v4::Bitmap>(in);
    if (in.number() == 1) in.get(delegation);
    return opened;
  }
  static u32 flags_of(const std::string& answer) {
    return XdrReader(Buffer::copy_of(answer.substr(kUpToFlags, 4))).number();
  }

  static constexpr u32 kDelegation = 0x100, kNoDelegation = 0x400;
  const std::shared_ptr<DeafClient> back_channel = std::make_shared<DeafClient>();
  std::optional<detail::FurtherReactors> further;
  InodeId inode{};
  Stateid delegation;
  Where where = kMain;
};

TEST_F(Nfs4FurtherReactor, AnswersWithoutTheMainReactor) {
  const Stateid opened = open_for_reading(kDelegation);
  ASSERT_FALSE(delegation.is_anonymous());
  for (const Operations& operations : {finding(), reading({}), reading(opened), reading(delegation)}) {
    EXPECT_EQ(compare(operations), Status::ok);
    EXPECT_EQ(where, kFurther);
  }
}

TEST_F(Nfs4FurtherReactor, LeavesTheRestToTheMainReactor) {
  EXPECT_EQ(compare(Operations().then(Op::put_handle, file).then(Op::commit, u64{0}, u32{0})), Status::ok);
  EXPECT_EQ(where, kMain);
  v4::Bitmap space;
  v4::add(space, v4::kSpaceTotal);
  for (const Buffer& handle : {file, v4::Top::handle_of("")}) {
    EXPECT_EQ(compare(Operations().then(Op::put_handle, handle).then(Op::get_attributes, space)), Status::ok);
    EXPECT_EQ(where, kFurtherAndMain);
  }
  local_address = "10.9.9.9:2049";
  send(with_session().then(finding()));
  EXPECT_EQ(where, kMain);
  EXPECT_EQ(compare(Operations().then(Op::put_handle, file).then(Op::read, u32{0})), Status::bad_xdr);
  EXPECT_EQ(compare(Operations().then(Op::get_handle)), Status::no_file_handle);
}

TEST_F(Nfs4FurtherReactor, SharesSlotsWithTheMainReactor) {
  compare(reading({}));
  const Operations request = with_session().then(reading({}));
  const std::string first = send(request);
  ASSERT_EQ(where, kFurther);
  ok(fs->set_attributes(inode, {.size = 1}));
  EXPECT_EQ(send(request), first);
  EXPECT_EQ(answer(nfs4, call_of(request)).rest().text(), first);
  ++sequence_;
  send(with_session().then(reading({})));
  EXPECT_EQ(status, Status::sequence_misordered);
  send(Operations().then(Op::sequence, session, u32{1}, u32{4}, u32{0}, true).then(reading({})));
  EXPECT_EQ(status, Status::bad_slot);
  EXPECT_EQ(where, kFurther);
  ask(Operations().then(Op::destroy_session, session));
  send(request);
  EXPECT_EQ(status, Status::bad_session);
}

TEST_F(Nfs4FurtherReactor, ChecksStateids) {
  const Stateid opened = open_for_reading(kDelegation);
  who = {true, 1000, 1000, {}};
  EXPECT_EQ(compare(reading({})), Status::access);
  EXPECT_EQ(where, kFurther);
  EXPECT_EQ(compare(reading(opened)), Status::ok);
  const Stateid future{opened.sequence + 1, opened.other};
  EXPECT_EQ(compare(Operations().then(Op::put_handle, file).then(Op::read, future, u64{0}, u32{1})),
            Status::bad_stateid);
  const Buffer own = std::exchange(file, root());
  EXPECT_EQ(compare(reading(opened)), Status::bad_stateid);
  file = own;
  EXPECT_EQ(close(opened), Status::ok);
  EXPECT_EQ(compare(reading(opened)), Status::bad_stateid);
  EXPECT_EQ(compare(reading(delegation)), Status::ok);
  ask(with_session().then(Op::put_handle, file).then(Op::delegation_return, delegation));
  EXPECT_EQ(compare(reading(delegation)), Status::bad_stateid);
}

TEST_F(Nfs4FurtherReactor, RefusesTheStateidsAndObeysTheReservationsOfOtherClients) {
  const Stateid opened = open_for_reading(kNoDelegation);
  const std::pair first(session, sequence_);
  session = begin_session("two");
  world.run_for(11s);
  EXPECT_EQ(compare(reading(opened)), Status::bad_stateid);
  EXPECT_EQ(compare(reading({})), Status::ok);
  EXPECT_EQ(where, kFurther);
  const std::pair second(session, sequence_);
  std::tie(session, sequence_) = first;
  open_for_reading(kNoDelegation, v4::kRead);
  std::tie(session, sequence_) = second;
  EXPECT_EQ(compare(reading({})), Status::locked);
}

TEST_F(Nfs4FurtherReactor, ChecksAclsAndExports) {
  using meta::Acl;
  const auto acl = Acl::of(
      {{Acl::kOwner, 6}, {Acl::kUser, 4, 1000}, {Acl::kOwnerGroup, 0}, {Acl::kMask, 4}, {Acl::kOther, 0}});
  ok(fs->set_xattr(inode, std::string(meta::kAccessAcl), Buffer::adopt(acl->format()), meta::XattrMode::set));
  who = {true, 1000, 1000, {}};
  EXPECT_EQ(compare(finding()), Status::ok);
  EXPECT_EQ(where, kFurther);
  EXPECT_EQ(compare(reading({})), Status::ok);
  who = {true, 2000, 0, {}};
  EXPECT_EQ(compare(reading({})), Status::access);
  who = {true, 0, 0, {}};
  peer = "192.168.0.1";
  EXPECT_EQ(compare(reading({})), Status::access);
  peer = "10.1.2.3";
  security = {{meta::Security::krb5}};
  refresh();
  EXPECT_EQ(compare(reading({})), Status::wrong_security);
  rules.clear();
  refresh();
  EXPECT_EQ(compare(reading({})), Status::stale);
  EXPECT_EQ(where, kFurther);
}

TEST_F(Nfs4FurtherReactor, ReportsARevocationAtOnce) {
  open_for_reading(kDelegation);
  rules[0].read_only = true;
  refresh();
  wait(nfs4.look_after());  // recalls it
  const v4::Delegations& delegations = nfs4.server().clients.delegations();
  for (int step = 0; step < 100 && delegations.size() != 0; ++step) {
    EXPECT_EQ(compare(finding()), Status::ok);
    (void)world.run_until([&] { return delegations.size() == 0; }, 500ms);
  }
  EXPECT_EQ(flags_of(send(with_session().then(finding()))), 0x40u);
  EXPECT_EQ(compare(reading(delegation)), Status::delegation_revoked);
  EXPECT_EQ(where, kMain);
}

TEST_F(Nfs4FurtherReactor, ReportsABrokenBackChannelWithinASecond) {
  compare(finding());
  back_channel->ended = true;
  world.run_for(1s);
  for (int i = 0; i < 2; ++i) EXPECT_EQ(flags_of(send(with_session().then(finding()))), 0x200u);
}

TEST_F(Nfs4FurtherReactor, ItsRequestsRenewTheLease) {
  open_for_reading(kNoDelegation, v4::kWrite);  // so the client ends with its lease
  int answered_there = 0;
  for (int step = 0; step < 100; ++step) {
    send(with_session().then(finding()));
    ASSERT_EQ(status, Status::ok);
    answered_there += where == kFurther ? 1 : 0;
    world.run_for(300ms);
    wait(nfs4.look_after());
  }
  EXPECT_GT(answered_there, 50);
  for (int step = 0; step < 21; ++step) {
    world.run_for(1s);
    wait(nfs4.look_after());
  }
  send(with_session().then(finding()));
  EXPECT_EQ(status, Status::bad_session);
}

}  // namespace further_nfs4_test
}  // namespace claudefs::access::nfs
