#include "base/log.h"
#include "net/detail/fabric_service.h"
#include "net/detail/own_channel.h"
#include "net/next_authority.h"
#include "net/server_control.h"
#include "runtime/accept.h"

namespace claudefs::net {
namespace {

using runtime::Task;
using namespace std::chrono_literals;

class ServerImpl final : public Server {
 public:
  ServerImpl(std::shared_ptr<detail::Context> context, std::unique_ptr<runtime::Listener> listener)
      : context_(std::move(context)),
        listener_(std::move(listener)),
        fabric_(*context_, listener_->address()),
        scope_(context_->env.executor()),
        handlers_(context_->env.executor()),
        own_(std::make_shared<detail::OwnChannel>(context_, handlers_)) {
    scope_.spawn(accept_loop());
  }
  ~ServerImpl() override {
    own_->close();
    for (const auto& [id, connection] : connections_) connection->abandon();
    listener_->close();
  }
  std::string address() const override { return listener_->address(); }
  std::size_t connections() const override { return context_->stats.connections_open; }
  Stats stats() const override { return context_->stats; }
  std::shared_ptr<detail::OwnChannel> own_channel() override { return own_; }
  void set_link_acceptor(LinkAcceptor accept) { context_->accept_link = std::move(accept); }
  void set_rights(ClientRights rights) { context_->rights = std::move(rights); }
  std::vector<std::string> outdated_peers() const {
    std::vector<std::string> out;
    for (const auto& [id, connection] : connections_)
      if (connection->is_open() && !connection->uses_next_authority()) out.push_back(connection->peer_name());
    return out;
  }
  std::vector<ConnectionInfo> list_connections() const {
    std::vector<ConnectionInfo> out;
    for (const auto& [id, connection] : connections_)
      if (connection->is_open() && !connection->is_bulk()) out.push_back(connection->info());
    return out;
  }

  Task<void> stop() override {
    stopping_ = true;
    listener_->close();
    handlers_.stop_accepting();
    for (const auto& [id, connection] : connections_)
      connection->close({Errc::connection_lost, "this process is shutting down"});
    co_await scope_.join();
    co_await handlers_.join();
  }

 private:
  Task<void> accept_loop() {
    while (auto stream = co_await runtime::accept_next(context_->env.executor(), *listener_)) {
      if (stopping_) break;
      scope_.spawn(attend(std::make_shared<detail::Connection>(context_, std::move(stream),
                                                               detail::Side::server, handlers_)));
    }
  }
  Task<void> attend(std::shared_ptr<detail::Connection> connection) {
    const u64 id = ++last_connection_;
    connections_.emplace(id, connection);
    Result<void> opened = co_await connection->open();
    // A peer that hangs up without a word only checked whether we are there.
    if (!opened && opened.error().code != Errc::connection_lost)
      log::warn("net", "hello failed", {log::kv("error", opened.error().to_string())});
    co_await connection->ended();
    fabric_.forget(*connection);
    connections_.erase(id);
  }

  std::shared_ptr<detail::Context> context_;
  std::unique_ptr<runtime::Listener> listener_;
  detail::FabricService fabric_;
  bool stopping_ = false;
  u64 last_connection_ = 0;
  std::map<u64, std::shared_ptr<detail::Connection>> connections_;  // in the order in which they came
  runtime::Scope scope_;
  runtime::Scope handlers_;
  std::shared_ptr<detail::OwnChannel> own_;
};

}  // namespace

Result<std::unique_ptr<Server>> Server::start(runtime::Env& env, std::string address, Identity self,
                                              const MethodTable& methods, Limits limits) {
  TRY_ASSIGN(auto listener, env.network().listen(std::move(address)));
  auto context = std::make_shared<detail::Context>(env, std::move(self), &methods, limits);
  TRY(context->tls);
  return std::make_unique<ServerImpl>(std::move(context), std::move(listener));
}

std::vector<ConnectionInfo> connections_of(const Server& server) {
  return dynamic_cast<const ServerImpl&>(server).list_connections();
}

void divert_links(Server& server, LinkAcceptor accept) {
  dynamic_cast<ServerImpl&>(server).set_link_acceptor(std::move(accept));
}

void override_rights(Server& server, ClientRights rights) {
  dynamic_cast<ServerImpl&>(server).set_rights(std::move(rights));
}

std::vector<std::string> peers_without_next_authority(const Server& server) {
  return dynamic_cast<const ServerImpl&>(server).outdated_peers();
}

}  // namespace claudefs::net
