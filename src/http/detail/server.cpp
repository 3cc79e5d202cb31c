#include "http/server.h"

#include <algorithm>
#include <vector>

#include "http/detail/connection.h"
#include "runtime/accept.h"
#include "runtime/scope.h"

namespace claudefs::http {
namespace {

class ServerImpl final : public Server {
 public:
  ServerImpl(runtime::Env& env, std::unique_ptr<runtime::Listener> listener, ServerOptions options,
             Handler handler)
      : env_(env),
        listener_(std::move(listener)),
        options_(std::move(options)),
        handler_(std::move(handler)),
        scope_(env.executor()) {
    scope_.spawn(accept_loop());
  }
  void set_tls(std::shared_ptr<const net::TlsServer> tls) override {
    if (tls == options_.tls) return;
    options_.tls = std::move(tls);
    for (detail::Connection* connection : open_) connection->close_when_idle();
  }
  std::string address() const override { return listener_->address(); }
  runtime::Task<void> stop() override {
    scope_.stop_accepting();
    listener_->close();
    for (detail::Connection* connection : open_) connection->close();
    co_await scope_.join();
  }

 private:
  runtime::Task<void> accept_loop() {
    while (auto stream = co_await runtime::accept_next(env_.executor(), *listener_)) {
      if (!scope_.accepting() || (open_.size() >= options_.limits.connections && !evict_one())) continue;
      if (options_.tls) stream = options_.tls->over(std::move(stream));
      scope_.spawn(serve(std::move(stream)));
    }
  }
  bool evict_one() {
    const auto oldest = std::ranges::min_element(open_, {}, &detail::Connection::waiting_since);
    if (oldest == open_.end() || (*oldest)->waiting_since() == runtime::Instant::never()) return false;
    (*oldest)->close();
    open_.erase(oldest);
    return true;
  }
  runtime::Task<void> serve(std::unique_ptr<runtime::Stream> stream) {
    detail::Connection connection(env_, std::move(stream), options_, handler_);
    open_.push_back(&connection);
    co_await connection.run();
    std::erase(open_, &connection);
  }

  runtime::Env& env_;
  const std::unique_ptr<runtime::Listener> listener_;
  ServerOptions options_;
  const Handler handler_;
  std::vector<detail::Connection*> open_;
  runtime::Scope scope_;
};

}  // namespace

Result<std::unique_ptr<Server>> Server::start(runtime::Env& env, ServerOptions options, Handler handler) {
  TRY_ASSIGN(std::unique_ptr<runtime::Listener> listener, env.network().listen(options.address));
  return std::unique_ptr<Server>(
      std::make_unique<ServerImpl>(env, std::move(listener), std::move(options), std::move(handler)));
}

}  // namespace claudefs::http
