#include "net/link.h"

#include "net/detail/connection.h"

namespace claudefs::net {
namespace {

// Each end has its own certificate, so a relay cannot connect an end to itself.
constexpr NodeId kInitiator{1}, kAcceptor{2};

struct LinkImpl final : Link {
  explicit LinkImpl(runtime::Executor& executor) : handlers(executor) {}
  ~LinkImpl() override { connection->abandon(); }
  bool is_open() const override { return connection->is_open(); }
  runtime::Task<Result<Reply>> call(u16 method, Buffer body, Buffer payload,
                                    runtime::Duration timeout) override {
    return connection->call(method, std::move(body), std::move(payload), timeout);
  }

  std::shared_ptr<detail::Connection> connection;
  runtime::Scope handlers;
};

}  // namespace

runtime::Task<Result<std::unique_ptr<Link>>> Link::open(runtime::Env* env,
                                                        std::unique_ptr<runtime::Stream> stream,
                                                        std::string secret, const MethodTable* methods,
                                                        bool initiates) {
  const Identity self{.node = initiates ? kInitiator : kAcceptor,
                      .secret = std::move(secret),
                      .tls = Identity::Tls::required};
  const Limits limits{.queued_bytes = 128U << 20, .frame_bytes_max = 64U << 20};
  auto link = std::make_unique<LinkImpl>(env->executor());
  link->connection = std::make_shared<detail::Connection>(
      std::make_shared<detail::Context>(*env, self, methods, limits, detail::tls_of(self)), std::move(stream),
      initiates ? detail::Side::client : detail::Side::server, link->handlers);
  const detail::Connection::Dialled other{initiates ? kAcceptor : kInitiator, true};
  co_await link->connection->open(other);
  if (link->connection->peer() != other.expected)
    co_return fail(Errc::access_denied, "the peer has no certificate of this pair");
  co_return std::unique_ptr<Link>(std::move(link));
}

}  // namespace claudefs::net
