#include "base/log.h"
#include "base/probe.h"
#include "net/detail/fabric_service.h"
#include "net/detail/own_channel.h"
#include "net/next_authority.h"
#include "net/server_control.h"
#include "runtime/accept.h"
#include "runtime/reactors.h"

namespace claudefs::net {
namespace {

using runtime::Task;
using namespace std::chrono_literals;

// One reactor's server. Only the main reactor's has a listener.
class ServerImpl final : public Server {
 public:
  ServerImpl(std::shared_ptr<detail::Context> context, std::unique_ptr<runtime::Listener> listener)
      : context_(std::move(context)),
        listener_(std::move(listener)),
        fabric_(*context_, address()),
        scope_(context_->env.executor()),
        handlers_(context_->env.executor()),
        own_(std::make_shared<detail::OwnChannel>(context_, handlers_)) {
    context_->rights = group().rights.reader();
    context_->dispatcher->server_started(
        {&handlers_, [this](detail::Greeted greeted) { adopt(std::move(greeted)); }, context_->self.node});
    if (listener_) scope_.spawn(accept_loop(listener_.get()));
  }
  ~ServerImpl() override {
    context_->dispatcher->server_ended();
    own_->close();
    for (const auto& [id, connection] : connections_) connection->abandon();
    close_listeners();
  }
  std::string address() const override { return listener_ ? listener_->address() : ""; }
  std::size_t connections() const override { return group().connection_count(); }
  Stats stats() const override { return context_->stats; }
  std::shared_ptr<detail::OwnChannel> own_channel() override { return own_; }
  void set_link_acceptor(LinkAcceptor accept) { context_->accept_link = std::move(accept); }
  ServerGroup& group() const { return *context_->dispatcher->group(); }

  Result<void> add_address(std::string extra) {
    if (context_->extra_addresses.size() == detail::kMaxExtraAddresses)
      return fail(Errc::invalid_argument,
                  fmt::format("a node has at most {} extra addresses", detail::kMaxExtraAddresses));
    const std::string port = extra.substr(std::min(extra.rfind(':'), extra.size()));
    const bool is_covered =
        address() == "[::]" + port || (address() == "0.0.0.0" + port && !extra.starts_with('['));
    if (!is_covered) {
      TRY_ASSIGN(auto listener, context_->env.network().listen(extra));
      scope_.spawn(accept_loop(extra_listeners_.emplace_back(std::move(listener)).get()));
    }
    context_->extra_addresses.push_back(std::move(extra));
    return {};
  }

  Task<void> stop() override {
    close_listeners();
    handlers_.stop_accepting();
    for (const auto& [id, connection] : connections_)
      connection->close({Errc::connection_lost, "this process is shutting down"});
    co_await scope_.join();
    co_await handlers_.join();
  }

 private:
  void close_listeners() {
    if (listener_) listener_->close();
    for (const std::unique_ptr<runtime::Listener>& each : extra_listeners_) each->close();
  }

  Task<void> accept_loop(runtime::Listener* listener) {
    while (auto stream = co_await runtime::accept_next(context_->env.executor(), *listener)) {
      if (!handlers_.accepting()) break;
      scope_.spawn(greet(std::make_shared<detail::Connection>(context_, std::move(stream),
                                                              detail::Side::server, handlers_)));
    }
  }

  Task<void> greet(std::shared_ptr<detail::Connection> connection) {
    const u64 id = ++last_connection_;
    connections_.emplace(id, connection);
    Result<detail::Greeted> greeted = co_await connection->greet({});
    connections_.erase(id);
    if (greeted)
      place(std::move(*greeted));
    else if (greeted.error().code != Errc::connection_lost)  // it only checked whether we are there
      log::warn("net", "hello failed", {log::kv("error", greeted.error().to_string())});
  }

  // Hands the connection to the reactor that will serve it from now on.
  void place(detail::Greeted greeted) {
    const detail::Terms& terms = greeted.terms;
    ServerGroup::Entry entry;
    if (terms.bulk) {
      entry.is_bulk = true;
      entry.reactor = group().reactor_for_bulk();
    } else if (terms.partition) {
      entry.reactor = reactor_of(*terms.partition, group().count());
    }
    entry.info = {greeted.stream->peer(), terms.uses_tls, terms.peer_release};
    if (!terms.uses_next_authority)
      entry.outdated_peer = name_of(*terms.subject) + " at " + entry.info.address;
    if (entry.reactor != 0 &&
        !greeted.stream->move_to(*runtime::reactors_of(context_->env).at(entry.reactor)))
      entry.reactor = 0;
    const unsigned reactor = entry.reactor;
    greeted.listing = std::make_unique<ServerGroup::Listing>(context_->dispatcher->group(), std::move(entry));
    if (reactor == 0) return adopt(std::move(greeted));
    CFS_PROBE(net_connection_moves, "a connection moves to another reactor");
    group().post(reactor, [moved = std::make_shared<detail::Greeted>(std::move(greeted))](
                              detail::ReactorDispatcher* there) {
      if (there != nullptr) there->adopt(std::move(*moved));
    });
  }

  void adopt(detail::Greeted greeted) {
    if (handlers_.accepting()) scope_.spawn(attend(std::move(greeted)));
  }

  Task<void> attend(detail::Greeted greeted) {
    const auto connection = std::make_shared<detail::Connection>(context_, std::move(greeted.stream),
                                                                 detail::Side::server, handlers_);
    const u64 id = ++last_connection_;
    connections_.emplace(id, connection);
    connection->resume(greeted.terms, std::move(greeted.reader));
    co_await connection->ended();
    fabric_.forget(*connection);
    context_->dispatcher->end(connection);
    connections_.erase(id);
  }

  std::shared_ptr<detail::Context> context_;
  std::unique_ptr<runtime::Listener> listener_;
  std::vector<std::unique_ptr<runtime::Listener>> extra_listeners_;
  detail::FabricService fabric_;
  u64 last_connection_ = 0;
  std::map<u64, std::shared_ptr<detail::Connection>> connections_;  // in the order in which they came
  runtime::Scope scope_;
  runtime::Scope handlers_;
  std::shared_ptr<detail::OwnChannel> own_;
};

ServerGroup& group_of(const Server& server) { return dynamic_cast<const ServerImpl&>(server).group(); }

}  // namespace

std::unique_ptr<Server> detail::ReactorDispatcher::attach(Identity self, Limits limits) {
  CFS_CHECK(index_ != 0);
  // It shakes no hands, so it needs no certificate.
  auto context = std::make_shared<Context>(env_, std::move(self), &methods_, limits, nullptr);
  context->dispatcher = shared_from_this();
  return std::make_unique<ServerImpl>(std::move(context), nullptr);
}

Result<std::unique_ptr<Server>> detail::ReactorDispatcher::listen(std::string address, Identity self,
                                                                  Limits limits) {
  CFS_CHECK(index_ == 0);
  TRY_ASSIGN(auto listener, env_.network().listen(std::move(address)));
  TRY_ASSIGN(auto tls, tls_of(self));
  auto context = std::make_shared<Context>(env_, std::move(self), &methods_, limits, std::move(tls));
  context->dispatcher = shared_from_this();
  return std::make_unique<ServerImpl>(std::move(context), std::move(listener));
}

Result<std::unique_ptr<Server>> Server::start(runtime::Env& env, std::string address, Identity self,
                                              const MethodTable& methods, Limits limits) {
  auto alone = std::make_shared<ServerGroup>(std::vector{&env.executor()});
  return std::make_shared<detail::ReactorDispatcher>(env, std::move(alone), 0, methods)
      ->listen(std::move(address), std::move(self), limits);
}

std::vector<ConnectionInfo> connections_of(const Server& server) {
  std::vector<ConnectionInfo> out;
  for (ServerGroup::Entry& entry : group_of(server).connections())
    if (!entry.is_bulk) out.push_back(std::move(entry.info));
  return out;
}

Result<void> add_address(Server& server, const std::string& address) {
  return dynamic_cast<ServerImpl&>(server).add_address(address);
}

void divert_links(Server& server, LinkAcceptor accept) {
  dynamic_cast<ServerImpl&>(server).set_link_acceptor(std::move(accept));
}

void override_rights(Server& server, ClientRights rights) {
  group_of(server).rights.publish(std::move(rights));
}

std::vector<std::string> peers_without_next_authority(const Server& server) {
  std::vector<std::string> out;
  for (ServerGroup::Entry& entry : group_of(server).connections())
    if (!entry.outdated_peer.empty()) out.push_back(std::move(entry.outdated_peer));
  return out;
}

}  // namespace claudefs::net
