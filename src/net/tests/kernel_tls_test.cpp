// Goal: kernel TLS interoperates with OpenSSL, also across key updates and alerts. Method: loopback TCP with
// the kernel on either side. What this kernel lacks is emulated; the scenario kernel_tls runs them on one
// with the module.
#include "runtime/kernel_tls.h"

#include <fstream>
#include <sstream>

#include "net/detail/tls.h"
#include "net/tests/emulated_tls_socket.h"
#include "runtime/scope.h"
#include "runtime/tests/make_reactor.h"

namespace claudefs::net::kernel_tls_test {

using detail::Side;
using runtime::test_without_io_uring;

// A socket on a kernel that accepts only so many keys: 0 without kernel TLS, 1 for sending only, 2 without
// key updates.
struct LimitedSocket final : runtime::Stream, runtime::KernelTlsSocket {
  LimitedSocket(std::unique_ptr<Stream> s, int k) : stream(std::move(s)), keys(k) {}
  Task<Result<std::size_t>> read(MutableByteSpan into) override { return stream->read(into); }
  Task<Result<void>> write(std::vector<Buffer> pieces) override { return stream->write(std::move(pieces)); }
  void close() override { stream->close(); }
  std::string peer() const override { return stream->peer(); }
  Result<void> set_key(runtime::TlsDirection direction, ByteSpan key, ByteSpan iv) override {
    return keys-- > 0 ? kernel.set_key(direction, key, iv) : fail(Errc::unsupported);
  }
  Task<Result<Received>> receive(MutableByteSpan into) override { return kernel.receive(into); }
  Task<Result<void>> send_record(runtime::TlsRecordType type, Buffer content) override {
    return kernel.send_record(type, std::move(content));
  }

  std::unique_ptr<Stream> stream;
  KernelTlsSocket& kernel = dynamic_cast<KernelTlsSocket&>(*stream);
  int keys;
};

struct Trial {
  int client_keys = 99, server_keys = 99;
  bool updates_keys = false;
  bool foreign_client = false;
};

bool kernel_supports(const Trial& trial) {
  std::ostringstream counters;
  counters << std::ifstream("/proc/net/tls_stat").rdbuf();
  const bool rekeys = trial.updates_keys && std::max(trial.client_keys, trial.server_keys) > 2;
  return counters.str().contains(rekeys ? "TlsRxRekeyOk" : "TlsRxSw");
}

Task<Result<void>> exchange(runtime::Env* env, std::unique_ptr<runtime::Stream> socket, Side side,
                            Trial trial) {
  const bool is_client = side == Side::client;
  const Authority authority = Authority::of(ClusterId{}, "a secret");
  Credentials own = (is_client && trial.foreign_client ? Authority::of(ClusterId{}, "other") : authority)
                        .issue_own({.kind = Subject::Kind::admin});
  own.authority = authority.certificate();
  const auto settings = detail::TlsSettings::create(own).value();
  settings->use_kernel();
  if (!kernel_supports(trial)) socket = std::make_unique<EmulatedTlsSocket>(std::move(socket));
  detail::TlsStream tls(
      std::make_unique<LimitedSocket>(std::move(socket), is_client ? trial.client_keys : trial.server_keys),
      settings, side);
  co_await tls.shake_hands(env->wall_now());
  for (const std::size_t size : {3, 70'000, 2, 20'000}) {
    Buffer sent = Buffer::allocate(size), got = Buffer::allocate(size);
    for (std::size_t i = 0; i < size; ++i) sent.data()[i] = static_cast<std::byte>(i % 251);
    if (trial.updates_keys) tls.expire_send_key();
    if (is_client) co_await tls.write(std::vector(1, sent));
    for (std::size_t at = 0, count = 0; at < size; at += count) {
      count = co_await tls.read(got.mutable_span().subspan(at));
      if (count == 0) co_return fail(Errc::connection_lost, "closed");
    }
    EXPECT_TRUE(got.text() == sent.text());
    if (!is_client) co_await tls.write(std::vector(1, sent));
  }
  co_return Result<void>();
}

Task<void> finish(Task<Result<void>> side, Result<void>* out) { *out = co_await std::move(side); }

Task<void> connect_sides(runtime::Env* env, Trial trial, Result<void>* client, Result<void>* server) {
  const auto listener = env->network().listen("127.0.0.1:0").value();
  auto dialled = (co_await env->network().connect(listener->address())).value();
  auto accepted = (co_await listener->accept()).value();
  runtime::Scope sides(env->executor());
  sides.spawn(finish(exchange(env, std::move(dialled), Side::client, trial), client));
  sides.spawn(finish(exchange(env, std::move(accepted), Side::server, trial), server));
  co_await sides.join();
}

// The client's error.
Errc outcome_of(Trial trial) {
  const auto reactor = runtime::make_reactor();
  Result<void> client, server;
  reactor->run(connect_sides(&reactor->env(), trial, &client, &server));
  EXPECT_EQ(client.has_value(), server.has_value());
  return client ? Errc::ok : client.error().code;
}

TEST_BOTH_LOOPS(KernelTls, InteroperatesAndFallsBack) {
  const runtime::KernelTlsStatus before = runtime::kernel_tls_status();
  for (const Trial trial : {Trial{2, 2}, {2, 0}, {0, 2}, {1, 1}}) EXPECT_EQ(outcome_of(trial), Errc::ok);
  EXPECT_EQ(runtime::kernel_tls_status().connections - before.connections, 4u);
  EXPECT_EQ(runtime::kernel_tls_status().fallbacks - before.fallbacks, 4u);
}

TEST(KernelTls, OpenSslAloneUpdatesKeys) { EXPECT_EQ(outcome_of({0, 0, true}), Errc::ok); }

TEST(KernelTls, UpdatesKeys) {
  EXPECT_EQ(outcome_of({99, 0, true}), Errc::ok);
  EXPECT_EQ(outcome_of({0, 99, true}), Errc::ok);
}

TEST(KernelTls, ARefusedKeyUpdateEndsTheConnectionWithARetryableError) {
  EXPECT_EQ(outcome_of({2, 0, true}), Errc::connection_lost);
  EXPECT_EQ(outcome_of({0, 2, true}), Errc::connection_lost);
}

TEST(KernelTls, ReportsThePeersAlert) {
  EXPECT_EQ(outcome_of({.foreign_client = true}), Errc::access_denied);
}

}  // namespace claudefs::net::kernel_tls_test
