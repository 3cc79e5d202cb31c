#include "http/server.h"

#include <algorithm>
#include <vector>

#include "http/detail/worker.h"
#include "runtime/accept.h"

namespace claudefs::http {
namespace {

using detail::TicketPtr;
using detail::Worker;

class ServerImpl final : public Server {
 public:
  ServerImpl(runtime::Env& env, std::unique_ptr<runtime::Listener> listener, ServerOptions options,
             Handler handler, FurtherHandler further)
      : env_(env),
        listener_(std::move(listener)),
        options_(std::move(options)),
        main_(env, options_, std::move(handler), std::move(further)),
        scope_(env.executor()) {
    scope_.spawn(accept_loop());
  }
  void set_tls(std::shared_ptr<const net::TlsServer> tls) override {
    if (tls == options_.tls) return;
    options_.tls = std::move(tls);
    for (const TicketPtr& ticket : open_) main_.close(ticket, Worker::When::idle);
  }
  std::string address() const override { return listener_->address(); }
  runtime::Task<void> stop() override {
    scope_.stop_accepting();
    listener_->close();
    for (const TicketPtr& ticket : open_) main_.close(ticket, Worker::When::now);
    co_await scope_.join();
  }

 private:
  runtime::Task<void> accept_loop() {
    while (auto stream = co_await runtime::accept_next(env_.executor(), *listener_)) {
      if (!scope_.accepting() || (open_.size() >= options_.limits.connections && !evict_one())) continue;
      scope_.spawn(serve(std::move(stream)));
    }
  }
  bool evict_one() {
    const auto since = [](const TicketPtr& ticket) { return ticket->waiting_since.load(); };
    const auto oldest = std::ranges::min_element(open_, {}, since);
    if (oldest == open_.end() || since(*oldest) == runtime::Instant::never()) return false;
    main_.close(*oldest, Worker::When::now);
    open_.erase(oldest);
    return true;
  }
  runtime::Task<void> serve(std::unique_ptr<runtime::Stream> stream) {
    const TicketPtr ticket = open_.emplace_back(std::make_shared<detail::Ticket>());
    co_await main_.hand_over(ticket, std::move(stream), options_.tls);
    std::erase(open_, ticket);
  }

  runtime::Env& env_;
  const std::unique_ptr<runtime::Listener> listener_;
  ServerOptions options_;
  Worker main_;
  std::vector<TicketPtr> open_;
  runtime::Scope scope_;
};

}  // namespace

Result<std::unique_ptr<Server>> Server::start(runtime::Env& env, ServerOptions options, Handler handler) {
  return start(env, std::move(options), std::move(handler), nullptr);
}

Result<std::unique_ptr<Server>> Server::start(runtime::Env& env, ServerOptions options, Handler handler,
                                              FurtherHandler further) {
  TRY_ASSIGN(std::unique_ptr<runtime::Listener> listener, env.network().listen(options.address));
  return std::unique_ptr<Server>(std::make_unique<ServerImpl>(env, std::move(listener), std::move(options),
                                                              std::move(handler), std::move(further)));
}

}  // namespace claudefs::http
