// Goal: no client keeps a server from the others or takes its memory. Method: clients of a simulated network
// that read late, never, or come in masses.
#include "access/nfs/rpc_server.h"

#include <gtest/gtest.h>

#include "access/nfs/detail/messages.h"
#include "access/nfs/detail/record_reader.h"
#include "sim/run.h"

namespace claudefs::access::nfs {
namespace rpc_server_test {

using runtime::Task;
using namespace std::chrono_literals;

constexpr u32 kProgram = 300'000;

// Answers each call with so many bytes.
class Talker final : public Program {
 public:
  explicit Talker(std::size_t size) : size_(size) {}
  u32 number() const override { return kProgram; }
  u32 version() const override { return 1; }
  Task<Answer> answer(Call) override {
    ++asked;
    Answer out;
    out.body.push_back(Buffer::zeros(size_));
    co_return out;
  }
  std::size_t asked = 0;

 private:
  std::size_t size_;
};

std::vector<Buffer> call_of(u32 id) {
  XdrWriter out;
  for (const u32 word : {id, 0u, 2u, kProgram, 1u, 0u, 0u, 0u, 0u, 0u}) out.number(word);
  return detail::as_record(std::move(out).finish());
}

class RpcServers : public ::testing::TestWithParam<unsigned> {  // by the number of reactors
 public:
  void start(Program& program, RpcServerOptions options = {}) {
    host.set_reactors(GetParam());
    server = std::make_unique<RpcServer>(host, std::vector<Program*>{&program}, options);
    server->serve(std::move(*host.network().listen("server:2049")));
  }
  void TearDown() override {
    clients.clear();
    EXPECT_TRUE(sim::run(world, host, server->stop()));
  }
  runtime::Stream& connect() {
    return *clients.emplace_back(*sim::run(world, guest, guest.network().connect("server:2049")).value());
  }
  void call(runtime::Stream& stream, u32 id) {
    ASSERT_TRUE(sim::run(world, guest, stream.write(call_of(id))).value());
  }
  void pass(runtime::Duration time) {
    world.run_until([] { return false; }, time);
  }

  // 64 calls, whose answers are left for half a minute.
  runtime::Stream& call_and_not_read(Talker& program) {
    start(program);
    runtime::Stream& client = connect();
    for (u32 id = 0; id < 64; ++id) call(client, id);
    pass(30s);
    return client;
  }

  sim::World world{1};
  sim::Node& host = world.add_node("server");
  sim::Node& guest = world.add_node("client");
  std::vector<std::unique_ptr<runtime::Stream>> clients;
  std::unique_ptr<RpcServer> server;
};
INSTANTIATE_TEST_SUITE_P(Reactors, RpcServers, ::testing::Values(1u, 3u));

TEST_P(RpcServers, who_reads_no_answers_gets_few_and_is_cut_off) {
  Talker program(1 << 20);
  call_and_not_read(program);
  EXPECT_LE(program.asked, 6u) << "answers of a megabyte wait for a client that takes none";
  EXPECT_EQ(server->stats().connections, 1u);
  pass(40s);
  EXPECT_EQ(server->stats().connections, 0u);
}

Task<Result<u32>> read_answers(runtime::Stream& stream, u32 count) {
  detail::RecordReader records(stream, 2 << 20);
  for (u32 i = 0; i < count; ++i) {
    const Buffer record = co_await records.next();
    if (record.empty()) co_return i;
  }
  co_return count;
}

TEST_P(RpcServers, who_reads_late_gets_all_answers) {
  Talker program(1 << 20);
  runtime::Stream& client = call_and_not_read(program);
  EXPECT_EQ(sim::run(world, guest, read_answers(client, 64)).value(), 64u);
  EXPECT_EQ(program.asked, 64u);
}

TEST_P(RpcServers, a_place_is_free_again_when_its_client_has_gone) {
  Talker program(8);
  RpcServerOptions options;
  options.connections = 100;
  start(program, options);
  for (int i = 0; i < 101; ++i) connect();
  pass(1s);
  EXPECT_EQ(server->stats().connections, 100u);
  clients.front()->close();
  pass(1s);
  runtime::Stream& late = connect();
  call(late, 1);
  EXPECT_EQ(sim::run(world, guest, read_answers(late, 1)).value(), 1u);
}

// Calls each client that calls it, and answers what that says.
class CallerBack final : public Program {
 public:
  u32 number() const override { return kProgram; }
  u32 version() const override { return 1; }
  Task<Answer> answer(Call call) override {
    const std::shared_ptr<ClientCalls> client = call.connection.lock();
    OutgoingCall back{7, 1, 2, {}, {Buffer::zeros(4)}};
    const Result<Buffer> said = co_await client->call(std::move(back), 5s).result();
    Answer out;
    out.body.push_back(said ? *said : Buffer::copy_of(std::string(name_of(said.error().code))));
    co_return out;
  }
};

TEST_P(RpcServers, a_client_is_called_over_its_own_connection) {
  CallerBack program;
  start(program);
  runtime::Stream& client = connect();
  detail::RecordReader records(client, 1 << 20);
  const auto next = [&] { return sim::run(world, guest, records.next()).value().value(); };
  call(client, 5);
  XdrReader asked(next());
  const u32 id = asked.number();
  EXPECT_EQ(asked.number(), 0u) << "a call";
  EXPECT_EQ(asked.number(), 2u);
  EXPECT_EQ(asked.number(), 7u);
  XdrWriter reply;
  for (const u32 word : {id, 1u, 0u, 0u, 0u, 0u, 0x61626364u}) reply.number(word);
  ASSERT_TRUE(sim::run(world, guest, client.write(detail::as_record(std::move(reply).finish()))).value());
  EXPECT_TRUE(next().text().ends_with("abcd"));
  EXPECT_EQ(server->stats().malformed, 0u);
  call(client, 6);
  (void)next();  // the call, which gets no answer
  EXPECT_TRUE(next().text().ends_with("timed_out"));
}

}  // namespace rpc_server_test
}  // namespace claudefs::access::nfs
