// Goal: calls keep the promises of net/rpc.h over real loopback TCP.
// Method: server and client on one reactor; a raw stream plays a peer that breaks the rules.
#include "net/rpc.h"

#include "base/tests/with_mutant.h"
#include "net/tests/rpc_fixture.h"
#include "runtime/reactor.h"

namespace claudefs::net::test {
namespace {

struct World {
  World() : reactor(runtime::Reactor::create().value()), env(reactor->env()), service(env) {}
  void start(Limits limits = {}) {
    server = Server::start(env, "127.0.0.1:0", identity(7), service.methods, limits).value();
    address = server->address();
  }
  void run(Task<void> test) { reactor->run(with_limit(std::move(test))); }
  static Task<void> with_limit(Task<void> test) { co_await std::move(test); }

  std::unique_ptr<runtime::Reactor> reactor;
  runtime::Env& env;
  Service service;
  std::unique_ptr<Server> server;
  std::string address;
};

Task<void> stop_all(World& w, Client& client) {
  co_await client.stop();
  if (w.server) co_await w.server->stop();
}

Task<void> echo_test(World& w) {
  auto client = Client::create(w.env, identity(3));
  auto reply = co_await call(*client, w.address, Echo{"hello"}, 5s, Buffer::copy_of("bulk"));
  EXPECT_TRUE(reply.has_value());
  if (reply) {
    EXPECT_EQ(reply->message.text, "hello");
    EXPECT_EQ(reply->message.from, 3);
    EXPECT_EQ(reply->payload.text(), "bulk");
  }
  EXPECT_EQ(w.server->connections(), 1u);
  auto refused = co_await call(*client, w.address, Refuse{}, 5s);
  EXPECT_EQ(refused.error(), (Error{Errc::quota_exceeded, "volume 'v' is full"}));
  auto unknown = co_await client->call(w.address, 999, {}, {}, 5s);
  EXPECT_EQ(unknown.error().code, Errc::unsupported);
  EXPECT_EQ(client->stats().calls_made, 3u);
  EXPECT_EQ(client->stats().connections_made, 1u);
  co_await stop_all(w, *client);
  EXPECT_EQ(w.server->connections(), 0u);
}
TEST(Rpc, EchoesAndCarriesErrors) {
  World w;
  w.start();
  w.run(echo_test(w));
}

Task<void> send_and_close(World& w, Client& client) {
  EXPECT_TRUE(co_await send(client, w.address, Echo{}, 5s));
  client.expect(w.address, NodeId{8});
}
Task<void> closed_after_dial_test(World& w) {
  auto client = Client::create(w.env, identity(3));
  runtime::Scope first(w.env.executor());
  first.spawn(send_and_close(w, *client));
  const auto reply = co_await call(*client, w.address, Echo{}, 5s);
  EXPECT_EQ(reply ? Errc::ok : reply.error().code, Errc::unavailable);
  co_await stop_all(w, *client);
}
TEST(Rpc, ACallMayBeRetriedIfItsNewConnectionClosesBeforeItWakes) {
  World w;
  w.start();
  w.run(closed_after_dial_test(w));
}

Task<void> self_test(World& w) {
  auto client = Client::create(w.env, identity(7));
  client->expect(w.address, NodeId{7});
  client->call_self_by(*w.server);
  const Buffer bulk = Buffer::copy_of("bulk");
  auto reply = co_await call(*client, w.address, Echo{"hello"}, 5s, bulk);
  EXPECT_TRUE(reply.has_value());
  if (reply) {
    EXPECT_EQ(reply->message.text, "hello");
    EXPECT_EQ(reply->message.from, 7);
    EXPECT_EQ(reply->payload.data(), bulk.data());  // it was not copied
  }
  auto back = co_await call(*client, w.address, AskBack{"who?"}, 5s);
  EXPECT_EQ(back.value().message.text, "who?");
  EXPECT_EQ((co_await call(*client, w.address, Refuse{}, 5s)).error().code, Errc::quota_exceeded);
  EXPECT_EQ((co_await client->call(w.address, 999, {}, {}, 5s)).error().code, Errc::unsupported);
  EXPECT_EQ((co_await call(*client, w.address, Sleep{200}, 20ms)).error().code, Errc::timed_out);
  const Buffer large = Buffer::zeros(Limits().frame_bytes_max + 1);
  EXPECT_EQ((co_await call(*client, w.address, Echo{}, 5s, large)).error().code, Errc::too_big);
  const int before = w.service.begun;
  EXPECT_TRUE((co_await send(*client, w.address, Echo{"one way"}, 5s)).has_value());
  co_await w.env.executor().sleep(10ms);
  EXPECT_EQ(w.service.begun, before + 1);
  EXPECT_EQ(w.server->connections(), 0u);
  co_await w.server->stop();
  EXPECT_EQ((co_await call(*client, w.address, Echo{"late"}, 5s)).error().code, Errc::unavailable);
  co_await client->stop();
}
TEST(Rpc, ANodeCallsItselfWithoutAConnection) {
  World w;
  w.start();
  w.run(self_test(w));
}

// A one-way message returns neither the reply nor an error, even if the method is unknown, and later calls
// still work.
Task<void> one_way_test(World& w) {
  auto client = Client::create(w.env, identity(3));
  for (int i = 0; i < 10; ++i) {
    EXPECT_TRUE((co_await send(*client, w.address, Echo{"hello"}, 5s).result()).has_value());
    EXPECT_TRUE((co_await send(*client, w.address, Refuse{}, 5s).result()).has_value());
    EXPECT_TRUE((co_await client->send(w.address, 999, {}, 5s).result()).has_value());
  }
  // Messages are handled in order, so when this call is answered, all earlier ones have arrived.
  auto reply = co_await call(*client, w.address, Echo{"after"}, 5s);
  EXPECT_TRUE(reply.has_value());
  if (reply) EXPECT_EQ(reply->message.text, "after");
  EXPECT_EQ(w.server->stats().calls_served, 21u);
  EXPECT_EQ(w.server->stats().calls_refused, 10u);
  EXPECT_EQ(client->stats().connections_made, 1u);
  EXPECT_EQ(client->stats().frames_received, 2u);  // the hello and the answer to that call
  co_await client->stop();
  const auto late = co_await client->send(w.address, Echo::kMethod, {}, 5s).result();
  EXPECT_FALSE(late.has_value());
  if (w.server) co_await w.server->stop();
}
TEST(Rpc, OneWayMessagesAreServedAndNotAnswered) {
  World w;
  w.start();
  w.run(one_way_test(w));
}

Task<void> one_call(World& w, Client& client, std::string text, Buffer payload, int& good) {
  auto reply = co_await call(client, w.address, Echo{text}, 30s, payload);
  if (reply && reply->message.text == text && reply->payload == payload) ++good;
}
Task<void> many_test(World& w) {
  Limits limits{.calls_in_flight = 20000};
  auto client = Client::create(w.env, identity(0), nullptr, limits);
  int good = 0;
  {
    std::vector<Task<void>> calls;
    for (int i = 0; i < 10000; ++i) calls.push_back(one_call(w, *client, std::to_string(i), {}, good));
    co_await runtime::join_all(w.env.executor(), std::move(calls));
  }
  EXPECT_EQ(good, 10000);
  EXPECT_EQ(client->stats().connections_made, 1u);  // all callers share one attempt to connect
  EXPECT_LT(client->stats().writes, 2000u);         // and many frames share a write
  co_await stop_all(w, *client);
}
TEST(Rpc, TenThousandCallsAtOnce) {
  World w;
  w.start({.calls_in_flight = 20000});
  w.run(many_test(w));
}

Task<void> big_test(World& w) {
  // The queue is much smaller than the data. Senders must wait, and nothing may be lost.
  Limits limits{.queued_bytes = 1u << 20};
  auto client = Client::create(w.env, identity(0), nullptr, limits);
  int good = 0;
  {
    std::vector<Task<void>> calls;
    for (int i = 0; i < 4; ++i) calls.push_back(one_call(w, *client, "big", pattern(8u << 20), good));
    for (int i = 0; i < 20; ++i) calls.push_back(one_call(w, *client, "odd", pattern(100000 + i), good));
    for (int i = 0; i < 50; ++i)
      calls.push_back(one_call(w, *client, std::string(i * 997, 'x'), pattern(i * 401), good));
    co_await runtime::join_all(w.env.executor(), std::move(calls));
  }
  EXPECT_EQ(good, 74);
  auto too_big = co_await client->call(w.address, Echo::kMethod, {}, Buffer::zeros((16u << 20) + 1), 5s);
  EXPECT_EQ(too_big.error().code, Errc::too_big);
  EXPECT_EQ(w.server->connections(), 1u);
  co_await stop_all(w, *client);
}
TEST(Rpc, LargePayloadsAndBackPressure) {
  World w;
  w.start({.queued_bytes = 1u << 20});
  w.run(big_test(w));
}

Task<void> deadline_test(World& w) {
  auto client = Client::create(w.env, identity(0));
  auto late = co_await call(*client, w.address, Sleep{60000}, 50ms);
  EXPECT_EQ(late.error().code, Errc::timed_out);
  EXPECT_GT(w.service.last_deadline_left, Duration::zero());
  EXPECT_LE(w.service.last_deadline_left, Duration(51ms));
  auto endless = co_await call(*client, w.address, Sleep{1}, std::chrono::hours(24 * 3650));
  EXPECT_TRUE(endless.has_value());
  EXPECT_EQ(w.service.last_deadline_left, Duration::max());
  // The connection still works, and the late answer to the earlier call does no harm.
  auto next = co_await call(*client, w.address, Echo{"next"}, 5s);
  EXPECT_TRUE(next.has_value());
  EXPECT_EQ(client->stats().calls_timed_out, 1u);
  EXPECT_EQ(client->stats().connections_made, 1u);
  co_await client->stop();
}
TEST(Rpc, DeadlinesEndCalls) {
  World w;
  w.start();
  w.run(deadline_test(w));
}

Task<void> sleep_call(World& w, Client& client, u64 ms, std::vector<Errc>& out) {
  auto reply = co_await call(client, w.address, Sleep{ms}, 20s);
  out.push_back(reply ? Errc::ok : reply.error().code);
}
Task<void> death_test(World& w) {
  auto client = Client::create(w.env, identity(0));
  std::vector<Errc> out;
  runtime::Scope scope(w.env.executor());
  for (int i = 0; i < 5; ++i) scope.spawn(sleep_call(w, *client, 60000, out));
  while (w.service.begun < 5) co_await w.env.executor().sleep(1ms);
  w.server.reset();
  co_await scope.join();
  EXPECT_EQ(out, std::vector<Errc>(5, Errc::connection_lost));
  // Nobody listens now. The call was surely not applied, and during the back-off there is no new attempt to
  // connect.
  auto refused = co_await call(*client, w.address, Echo{"x"}, 5s);
  EXPECT_EQ(refused.error().code, Errc::unavailable);
  const u64 dials = client->stats().dials_failed;
  auto fast = co_await call(*client, w.address, Echo{"x"}, 5s);
  EXPECT_EQ(fast.error().code, Errc::unavailable);
  EXPECT_EQ(client->stats().dials_failed, dials);
  // The server is back, and the next call after the back-off finds it.
  w.server = Server::start(w.env, w.address, identity(7), w.service.methods).value();
  co_await w.env.executor().sleep(60ms);
  auto again = co_await call(*client, w.address, Echo{"x"}, 5s);
  EXPECT_TRUE(again.has_value());
  co_await stop_all(w, *client);
}
TEST(Rpc, ADeadPeerEndsCallsAndIsFoundAgain) {
  World w;
  w.start();
  w.run(death_test(w));
}

Task<void> refusal_test(World& w, Identity who, Errc expected) {
  auto client = Client::create(w.env, who);
  auto reply = co_await call(*client, w.address, Echo{"x"}, 5s);
  EXPECT_FALSE(reply.has_value());
  if (!reply) EXPECT_EQ(reply.error().code, expected) << reply.error().to_string();
  EXPECT_EQ(w.service.begun, 0u);
  co_await stop_all(w, *client);
}
TEST(Rpc, AnotherClusterIsRefused) {
  World w;
  w.start();
  w.run(refusal_test(w, identity(1, "a common secret", 2), Errc::wrong_cluster));
}
TEST(Rpc, AnotherSecretIsRefused) {
  World w;
  w.start();
  w.run(refusal_test(w, identity(1, "not the secret"), Errc::access_denied));
}

// The server is node 7.
Task<void> expectation_test(World& w) {
  auto client = Client::create(w.env, identity(1));
  client->expect(w.address, NodeId{8});
  auto reply = co_await call(*client, w.address, Echo{"x"}, 5s);
  EXPECT_FALSE(reply.has_value());
  if (!reply) {
    // An operator may correct the address, so callers should retry.
    EXPECT_EQ(reply.error().code, Errc::unavailable);
    EXPECT_NE(reply.error().text.find("node 7 answers"), std::string::npos) << reply.error().text;
  }
  EXPECT_EQ(w.service.begun, 0u);
  client->expect(w.address, NodeId{7});
  co_await w.env.executor().sleep(100ms);  // for the back-off after the failed attempt
  reply = co_await call(*client, w.address, Echo{"x"}, 5s);
  EXPECT_TRUE(reply.has_value());
  client->expect(w.address, NodeId{8});  // this also ends the open connection
  reply = co_await call(*client, w.address, Echo{"x"}, 5s);
  EXPECT_FALSE(reply.has_value());
  EXPECT_EQ(w.service.begun, 1u);
  co_await stop_all(w, *client);
}
TEST(Rpc, AnotherNodeThanTheExpectedOneIsNotSpokenTo) {
  World w;
  w.start();
  w.run(expectation_test(w));
}

// The cluster gets format 2 while nodes of both releases are connected.
Task<void> format_test(World& w) {
  u32 format = 1;
  Identity self = identity(7);
  self.reads = 2;
  self.needs_format = [&format] { return format; };
  w.server = Server::start(w.env, "127.0.0.1:0", self, w.service.methods).value();
  w.address = w.server->address();
  Identity newer = identity(2);
  newer.reads = 2;
  const std::unique_ptr<Client> clients[] = {Client::create(w.env, identity(3)), Client::create(w.env, newer),
                                             Client::create(w.env, identity(0))};
  for (const auto& client : clients) EXPECT_TRUE(co_await call(*client, w.address, Echo{"x"}, 5s));
  format = 2;
  // The first call meets the open connection, the second one the hello.
  EXPECT_FALSE(co_await call(*clients[0], w.address, Echo{"x"}, 5s));
  const auto refused = co_await call(*clients[0], w.address, Echo{"x"}, 5s);
  EXPECT_FALSE(refused.has_value());
  if (!refused) {
    EXPECT_EQ(refused.error().code, Errc::wrong_version);
    EXPECT_NE(refused.error().text.find("Install the release of the other nodes on node 3"),
              std::string::npos)
        << refused.error().text;
  }
  EXPECT_TRUE(co_await call(*clients[1], w.address, Echo{"x"}, 5s));
  EXPECT_TRUE(co_await call(*clients[2], w.address, Echo{"x"}, 5s));
  EXPECT_EQ(w.service.begun, 5u);
  for (const auto& client : clients) co_await client->stop();
  co_await w.server->stop();
}
TEST(Rpc, ANodeThatCannotReadTheDataIsRefused) {
  World w;
  w.run(format_test(w));
}

Task<void> overload_test(World& w) {
  auto client = Client::create(w.env, identity(0));
  std::vector<Errc> out;
  runtime::Scope scope(w.env.executor());
  for (int i = 0; i < 12; ++i) scope.spawn(sleep_call(w, *client, 100, out));
  co_await scope.join();
  EXPECT_EQ(std::count(out.begin(), out.end(), Errc::ok), 8);
  EXPECT_EQ(std::count(out.begin(), out.end(), Errc::overloaded), 4);
  out.clear();
  scope.spawn(sleep_call(w, *client, 1, out));
  co_await scope.join();
  EXPECT_EQ(out, std::vector<Errc>{Errc::ok});
  co_await stop_all(w, *client);
}
TEST(Rpc, ABusyServerSaysSo) {
  World w;
  w.start({.calls_in_flight = 8});
  w.run(overload_test(w));
}
Task<void> client_overload_test(World& w) {
  auto client = Client::create(w.env, identity(0), nullptr, {.calls_in_flight = 3});
  std::vector<Errc> out;
  runtime::Scope scope(w.env.executor());
  scope.spawn(sleep_call(w, *client, 1, out));
  co_await scope.join();
  for (int i = 0; i < 5; ++i) scope.spawn(sleep_call(w, *client, 50, out));
  EXPECT_EQ(std::count(out.begin(), out.end(), Errc::overloaded), 2);
  co_await scope.join();
  EXPECT_EQ(std::count(out.begin(), out.end(), Errc::ok), 4);
  co_await stop_all(w, *client);
}
TEST(Rpc, ABusyClientSaysSo) {
  World w;
  w.start();
  w.run(client_overload_test(w));
}

Task<void> back_test(World& w) {
  Service mine(w.env);
  auto client = Client::create(w.env, identity(5), &mine.methods);
  auto reply = co_await call(*client, w.address, AskBack{"and you?"}, 5s);
  EXPECT_TRUE(reply.has_value());
  if (reply) {
    EXPECT_EQ(reply->message.text, "and you?");
    EXPECT_EQ(reply->message.from, 7);  // the server called back
  }
  EXPECT_EQ(mine.begun, 1u);
  auto mute = Client::create(w.env, identity(6));
  auto refused = co_await call(*mute, w.address, AskBack{"x"}, 5s);
  EXPECT_EQ(refused.error().code, Errc::unsupported);
  co_await mute->stop();
  co_await stop_all(w, *client);
}
TEST(Rpc, ServersCallBack) {
  World w;
  w.start();
  w.run(back_test(w));
}

// Connects a hand-written peer, which sends a valid hello and then whatever the test wants.
Task<Result<std::unique_ptr<runtime::Stream>>> greet(World& w) {
  std::unique_ptr<runtime::Stream> stream = co_await w.env.network().connect(w.address);
  const Identity self = identity(9);
  detail::Hello mine{.cluster = self.cluster, .node = self.node, .release = CLAUDEFS_VERSION};
  detail::SendQueue queue;
  queue.push({.type = FrameType::hello, .method = detail::kClientHello}, wire::encode(mine), {});
  co_await stream->write(queue.take());
  detail::FrameReader reader(4096);
  std::optional<Frame> frame;
  while (!frame) {
    const std::size_t got = co_await stream->read(reader.space());
    reader.filled(got);
    frame = co_await reader.next();
  }
  const detail::Hello theirs = co_await wire::decode<detail::Hello>(frame->body);
  detail::ClientProof proof{detail::make_proof(detail::Side::client, self.secret, mine, theirs)};
  queue.push({.type = FrameType::hello, .method = detail::kClientProof}, wire::encode(proof), {});
  co_await stream->write(queue.take());
  co_return stream;
}
// Returns true if the server closes the connection after these bytes.
Task<bool> is_closed_after(World& w, std::string bytes) {
  auto stream = co_await greet(w);
  if (!stream) co_return false;
  (void)co_await (*stream)->write(std::vector<Buffer>(1, Buffer::copy_of(bytes)));
  Buffer space = Buffer::allocate(4096);
  auto got = co_await (*stream)->read(space.mutable_span());
  co_return !got || *got == 0;
}
std::string frame_bytes(std::string body, u32 body_bytes) {
  FrameHeader header{.type = FrameType::request,
                     .call = 1,
                     .method = Echo::kMethod,
                     .body_bytes = body_bytes,
                     .content_crc = content_crc(as_bytes(body), {})};
  return std::string(as_text(encode_header(header))) + body;
}
Task<void> bad_frames_test(World& w) {
  const std::string body(wire::encode(Echo{"text"}).text());
  const u32 size = static_cast<u32>(body.size());
  const std::string good = frame_bytes(body, size);
  EXPECT_FALSE(co_await is_closed_after(w, good));  // otherwise the checks below would prove nothing
  EXPECT_EQ(w.service.begun, 1u);
  std::string bad_body = good;
  bad_body.back() ^= 1;
  EXPECT_TRUE(co_await is_closed_after(w, bad_body));
  std::string bad_header = good;
  bad_header[9] ^= 1;
  EXPECT_TRUE(co_await is_closed_after(w, bad_header));
  EXPECT_TRUE(co_await is_closed_after(w, frame_bytes(body, (16u << 20) + 1)));
  EXPECT_TRUE(co_await is_closed_after(w, std::string(100, 'x')));
  EXPECT_EQ(w.service.begun, 1u);
  co_await w.server->stop();
}
TEST(Rpc, DamagedOrOversizeFramesCloseTheConnection) {
  World w;
  w.start();
  w.run(bad_frames_test(w));
}

Task<void> no_hello_test(World& w) {
  auto stream = co_await w.env.network().connect(w.address);
  EXPECT_TRUE(stream.has_value());
  const std::string body(wire::encode(Echo{"text"}).text());
  const std::string request = frame_bytes(body, static_cast<u32>(body.size()));
  (void)co_await (*stream)->write(std::vector<Buffer>(1, Buffer::copy_of(request)));
  Buffer space = Buffer::allocate(4096);
  auto got = co_await (*stream)->read(space.mutable_span());
  EXPECT_TRUE(!got || *got == 0);
  EXPECT_EQ(w.service.begun, 0u);
  co_await w.server->stop();
}
TEST(Rpc, NothingIsServedBeforeTheHello) {
  World w;
  w.start();
  w.run(no_hello_test(w));
}

Task<void> destroy_test(World& w) {
  auto client = Client::create(w.env, identity(0));
  std::vector<Errc> out;
  runtime::Scope scope(w.env.executor());
  for (int i = 0; i < 3; ++i) scope.spawn(sleep_call(w, *client, 60000, out));
  while (w.service.begun < 3) co_await w.env.executor().sleep(1ms);
  client.reset();  // destroyed while it has callers, which must get an error
  co_await scope.join();
  EXPECT_EQ(out, std::vector<Errc>(3, Errc::connection_lost));
}
TEST(Rpc, OwnersMayGoInAnyOrder) {
  World w;
  w.start();
  w.run(destroy_test(w));
  w.server.reset();
}

struct HelloOf010 : detail::Hello {
  static auto fields(auto& self) {
    return field_list(self.newest, self.oldest, self.cluster, self.node, self.challenge, self.proof);
  }
};
struct HelloOf020 : detail::Hello {
  static auto fields(auto& self) {
    return field_list(self.newest, self.oldest, self.cluster, self.node, self.challenge, self.proof,
                      self.reads, self.tls, self.birth);
  }
};
Task<Result<detail::WireError>> refusal_of(World& w, Buffer hello) {
  const std::unique_ptr<runtime::Stream> stream = co_await w.env.network().connect(w.address);
  detail::SendQueue queue;
  queue.push({.type = FrameType::hello, .method = detail::kClientHello}, hello, {});
  co_await stream->write(queue.take());
  detail::FrameReader reader(4096);
  std::optional<Frame> frame;
  while (!frame) {
    const std::size_t got = co_await stream->read(reader.space());
    if (got == 0) co_return fail(Errc::connection_lost);
    reader.filled(got);
    frame = co_await reader.next();
  }
  if (frame->header.type != FrameType::error) co_return fail(Errc::corrupt);
  co_return wire::decode<detail::WireError>(frame->body);
}
Task<void> old_release_test(World& w) {
  for (const u16 node : std::array<u16, 2>{0, 3}) {
    const detail::Hello said{.cluster = identity(node).cluster, .node = NodeId{node}};
    const std::array hellos{wire::encode(HelloOf010{said}), wire::encode(HelloOf020{said})};
    for (const Buffer& hello : hellos) {
      const Result<detail::WireError> answer = co_await refusal_of(w, hello).result();
      const detail::WireError told = answer.value_or(detail::WireError());
      EXPECT_EQ(told.code, node == 0 ? Errc::access_denied : Errc::wrong_version);
      EXPECT_TRUE(told.text.contains(node == 0 ? "upgrade this client" : "stop all clients")) << told.text;
    }
  }
  co_await w.server->stop();
}
TEST(Rpc, TheFirstTwoReleasesAreRefusedWithTheWayToUpgrade) {
  World w;
  w.start();
  w.run(old_release_test(w));
}

}  // namespace
}  // namespace claudefs::net::test
