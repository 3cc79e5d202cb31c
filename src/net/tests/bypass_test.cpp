// Goal: a payload leaves TLS only on request, arrives unchanged, and fails if it is tampered with.
// Method: real TCP and TLS through a relay that records the bytes and may flip one.
#include "net/tests/rpc_fixture.h"
#include "net/transfer.h"
#include "runtime/reactor.h"

namespace claudefs::net::test {
namespace {

struct PutBytes : Echo {
  static u64 bulk_bytes(const Buffer& payload) { return payload.size(); }
};
struct GetBytes {
  static constexpr u16 kMethod = 30;
  using Reply = Empty;
  u32 length = 0;
  u64 bulk_bytes(const Buffer&) const { return length; }
  static auto fields(auto& self) { return field_list(self.length); }
};

Task<Result<TypedReply<Empty>>> serve_bytes(Buffer bytes) {
  co_return TypedReply<Empty>{{}, std::move(bytes)};
}

struct Bypass : ::testing::TestWithParam<unsigned> {
  Bypass() {
    service.methods.on<GetBytes>(
        [this](GetBytes asked, const Request&) { return serve_bytes(content.slice(0, asked.length)); });
    Identity self = with_tls(7);
    self.min_client_level = [this] { return min_client_level; };
    server = Server::start(env, "127.0.0.1:0", self, service.methods).value();
    relays.spawn(accept_all());
    EXPECT_TRUE(run(call(*client, relay->address(), Echo(), 60s)));
  }
  static Identity with_tls(u16 node) {
    Identity out = identity(node);
    out.tls = Identity::Tls::required;
    return out;
  }
  Task<void> accept_all() {
    while (auto near = co_await relay->accept()) {
      const std::shared_ptr<runtime::Stream> from = std::move(*near);
      const std::shared_ptr<runtime::Stream> to = (co_await env.network().connect(server->address())).value();
      relays.spawn(copy(from, to));
      relays.spawn(copy(to, from));
    }
  }
  Task<void> copy(std::shared_ptr<runtime::Stream> from, std::shared_ptr<runtime::Stream> to) {
    for (;;) {
      Buffer bytes = Buffer::allocate(50'000);
      const Result<std::size_t> got = co_await from->read(bytes.mutable_span());
      if (!got || *got == 0) break;
      if (*got > 20'000 && std::exchange(tampers, false)) bytes.data()[10'000] ^= std::byte{1};
      seen += bytes.text().substr(0, *got);
      if (!co_await to->write(std::vector(1, bytes.slice(0, *got)))) break;
    }
    to->close();
  }
  template <class T>
  static Task<void> store_result(Task<Result<T>> task, Result<T>* out) {
    *out = co_await std::move(task).result();
  }
  template <class T>
  Result<T> run(Task<Result<T>> task) {
    Result<T> out = fail(Errc::cancelled);
    reactor->run(store_result(std::move(task), &out));
    return out;
  }
  Task<Result<Buffer>> move_bytes(bool puts, u32 length, Protection protection) {
    const std::string address = relay->address();
    if (puts)
      co_return (co_await transfer(*client, address, PutBytes(), 60s, content.slice(0, length), protection))
          .payload;
    co_return (co_await transfer(*client, address, GetBytes{length}, 60s, {}, protection)).payload;
  }
  Task<void> repeat(u32 seed) {
    for (u32 i = seed; i < seed + 12; ++i) {
      const auto protection = static_cast<Protection>(i % 3);
      const u32 length = i % 4 == 0 ? i : 60'000 + i * 7919 % 900'000;
      const bool puts = protection != Protection::none && i % 2 == 0;
      const Result<Buffer> got = co_await move_bytes(puts, length, protection).result();
      EXPECT_TRUE(got && *got == content.slice(0, length)) << i;
    }
  }
  Task<void> repeat_at_once() {
    runtime::Scope calls(env.executor());
    for (u32 i = 0; i < 8; ++i) calls.spawn(repeat(1 + i * 101));
    co_await calls.join();
  }
  bool wiretap_sees_content() { return std::exchange(seen, {}).contains(content.text().substr(5000, 64)); }

  const Buffer content = pattern(1 << 20);
  const std::unique_ptr<runtime::Reactor> reactor =
      runtime::Reactor::create({.reactors = GetParam()}).value();
  runtime::Env& env = reactor->env();
  Service service{env};
  u32 min_client_level = 1;
  std::unique_ptr<Server> server;
  const std::unique_ptr<runtime::Listener> relay = env.network().listen("127.0.0.1:0").value();
  std::unique_ptr<Client> client = Client::create(env, with_tls(0));
  std::string seen;
  bool tampers = false;
  runtime::Scope relays{env.executor()};
};

TEST_P(Bypass, AWiretapSeesOnlyWhatTheCallerAllows) {
  for (const bool puts : {true, false})
    for (const Protection protection : {Protection::tls, Protection::mac}) {
      EXPECT_TRUE(run(move_bytes(puts, 300'000, protection)).value() == content.slice(0, 300'000));
      EXPECT_EQ(wiretap_sees_content(), protection == Protection::mac);
    }
  EXPECT_EQ(client->stats().bypassed_bytes, 600'000u);  // the echo of a payload stays in TLS
}

TEST_P(Bypass, AllKindsOfFramesMix) {
  reactor->run(repeat_at_once());
  EXPECT_GT(server->stats().bypassed_bytes, 0u);
  EXPECT_EQ(server->stats().bypassed_bytes, client->stats().bypassed_bytes);
}

TEST_P(Bypass, AChangedPayloadReachesNoHandler) {
  const u64 begun = service.begun;
  tampers = true;
  const Result<Buffer> got = run(move_bytes(true, 1 << 20, Protection::mac));
  ASSERT_FALSE(got);
  EXPECT_TRUE(is_retryable(got.error().code));
  EXPECT_EQ(service.begun, begun);
}

TEST_P(Bypass, AnOlderClientIsRefusedOnceTheClusterNeedsANewerOne) {
  Identity older = with_tls(0);
  older.client_level = 3;
  const std::unique_ptr<Client> old = Client::create(env, older);
  EXPECT_TRUE(run(call(*old, server->address(), Echo(), 60s)));
  min_client_level = 4;
  EXPECT_FALSE(run(call(*old, server->address(), Echo(), 60s)));
  const auto refused = run(call(*old, server->address(), Echo(), 60s));
  ASSERT_FALSE(refused);
  EXPECT_TRUE(refused.error().text.contains("upgrade this client")) << refused.error().text;
  EXPECT_TRUE(run(call(*client, relay->address(), Echo(), 60s)));
}

INSTANTIATE_TEST_SUITE_P(Reactors, Bypass, ::testing::Values(1u, 3u));

}  // namespace
}  // namespace claudefs::net::test
