// Goal: requests and races that Linux clients rarely or never produce get safe results.
#include "access/nfs/tests/nfs4_client.h"
#include "base/tests/noise.h"

namespace claudefs::access::nfs::rare_requests_test {

using namespace std::chrono_literals;
using v4::Op;
using v4::Operations;
using v4::Status;

class RareRequests : public testing::Nfs4Client {
 protected:
  u32 mode_of(const std::string& name) {
    return sim::run(world, node, fs->resolve(name)).value().value().mode;
  }
};

TEST_F(RareRequests, nfs3_mkdir_without_a_mode_is_private) {
  constexpr u32 kMakeDirectory = 9;
  XdrWriter arguments;
  arguments.put(root());
  arguments.put(std::string("d"));
  for (int attribute = 0; attribute < 6; ++attribute) arguments.put(false);
  ASSERT_EQ(answer(nfs3, call(kMakeDirectory, std::move(arguments))).number(), 0u);
  EXPECT_EQ(mode_of("d"), 0700u);
}

TEST_F(RareRequests, nfs4_create_without_a_mode_is_private) {
  constexpr u32 kDirectory = 2, kFifo = 7;
  Operations all = with_session();
  all.then(Op::put_handle, root()).then(Op::create, kDirectory, std::string("d"), v4::Values());
  all.then(Op::create, kFifo, std::string("fifo"), v4::Values());
  ask(std::move(all));
  ASSERT_EQ(status, Status::ok);
  EXPECT_EQ(mode_of("d"), 0700u);
  EXPECT_EQ(mode_of("d/fifo"), 0600u);
}

TEST_F(RareRequests, commit_reveals_a_loss_during_a_copy) {
  constexpr u64 kSize = 50'000;
  Operations copy;
  copy.then(Op::sequence, session, 1u, 1u, 1u, true);  // in a second slot
  const v4::Stateid from = open_file("from");
  write(from, noise_text(kSize, 1));
  const v4::Verifier before = commit();
  copy.then(Op::put_handle, file).then(Op::save_handle);
  const v4::Stateid to = open_file("to");
  const Buffer target = file;
  copy.then(Op::put_handle, target).then(Op::copy, from, to, u64{0}, u64{0}, kSize, true, true, 0u);
  write(open_file("lost"), noise_text(kSize, 2));

  std::optional<Answer> reply;
  runtime::Scope scope(node.executor());
  const runtime::Duration usual = cluster.router.delay;
  cluster.router.delay = cluster.chunks->delay = 500ms;
  scope.spawn([](v4::Nfs4* server, Call request, std::optional<Answer>* out) -> runtime::Task<void> {
    *out = co_await server->answer(std::move(request));
  }(&nfs4, call(1, std::move(copy).finish()), &reply));
  world.run_for(1ms);
  cluster.router.delay = cluster.chunks->delay = usual;
  cluster.chunks->store_failure = Errc::io_error;
  ask(std::move(with_session().then(Op::put_handle, file).then(Op::commit, u64{0}, 0u)));
  cluster.chunks->store_failure.reset();
  EXPECT_NE(status, Status::ok);
  EXPECT_FALSE(reply) << "the copy ended before the loss";
  ASSERT_TRUE(world.run_until([&] { return reply.has_value(); }, 10s));

  XdrReader in(Buffer::join(reply->body));
  ASSERT_EQ(in.number(), 0u);
  (void)read_xdr<std::string>(in);
  in.number();
  skip_sequence(in);
  for (const Op op : {Op::put_handle, Op::save_handle, Op::put_handle, Op::copy}) skip(in, op);
  in.number();  // no callback
  EXPECT_EQ(read_xdr<u64>(in), kSize);
  EXPECT_EQ(in.number(), 0u) << "unstable";
  EXPECT_EQ(read_xdr<v4::Verifier>(in), before);
  file = target;
  EXPECT_NE(commit(), before);
}

}  // namespace claudefs::access::nfs::rare_requests_test
