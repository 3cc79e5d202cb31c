#include <algorithm>

#include "net/detail/fabric_dialer.h"
#include "net/detail/own_channel.h"
#include "net/detail/peer.h"
#include "net/transfer.h"
#include "runtime/trace.h"

namespace claudefs::net {
namespace {

using runtime::Task;

// In a large cluster one bulk connection to each node keeps all reactors busy.
constexpr std::size_t kBulkPerReactor = 4;
constexpr std::size_t kMaxBulkPerPeer = 8;

class ClientImpl final : public Client {
 public:
  explicit ClientImpl(std::shared_ptr<detail::Context> context)
      : context_(std::move(context)), handlers_(context_->env.executor()) {
    dials_.emplace(context_->env.executor());
    const runtime::Transport& transport = runtime::transport_of(context_->env);
    if (transport.fabric || transport.unused.any()) fabric_.emplace(context_->env);
  }
  ~ClientImpl() override {
    for (const auto& [address, peer] : peers_) peer->stop(true);
  }
  Birth birth() const override { return context_->birth(); }
  Stats stats() const override { return context_->stats; }

  Task<Result<Reply>> call(std::string address, u16 method, Buffer body, Buffer payload,
                           runtime::Duration timeout) override {
    const runtime::Instant deadline = detail::deadline_after(context_->env.executor(), timeout);
    const std::shared_ptr<detail::Peer>& peer = peer_of(address);
    if (is_self(*peer))
      return detail::OwnChannel::call_until(own_, method, std::move(body), std::move(payload), deadline);
    if (fabric_ && peer->is_open()) fabric_->report_unused_paths(peer->connection());
    if (peer->is_open())
      return detail::Connection::call_until(peer->connection(), method, std::move(body), std::move(payload),
                                            deadline);
    return detail::Peer::call_until(peer, method, std::move(body), std::move(payload), deadline);
  }

  Task<Result<Reply>> call_bulk(std::string address, u16 method, Buffer body, Buffer payload,
                                runtime::Duration timeout) override {
    const std::shared_ptr<detail::Connection> connection = connection_for_bulk(address);
    if (!connection) return call(std::move(address), method, std::move(body), std::move(payload), timeout);
    return connection->call(method, std::move(body), std::move(payload), timeout);
  }

  // Null while there is no connection.
  std::shared_ptr<detail::Connection> connection_for_bulk(const std::string& address) {
    detail::Peer& peer = *peer_of(address);
    if (is_self(peer) || !peer.is_open()) return nullptr;
    const std::size_t reactors = context_->env.network().io_reactors();
    if (fabric_) fabric_->report_unused_paths(peer.connection());
    if (reactors == 0) return peer.connection();
    return peer.bulk_connection(std::clamp<std::size_t>(kBulkPerReactor * reactors / peers_.size(), 1,
                                                        std::min(reactors, kMaxBulkPerPeer)));
  }
  runtime::Executor& executor() { return context_->env.executor(); }

  std::shared_ptr<detail::FabricSession> fabric_session(const std::string& address, u64 bytes) {
    if (!fabric_) return nullptr;
    detail::Peer& peer = *peer_of(address);
    return is_self(peer) || !peer.is_open() ? nullptr : fabric_->session(peer.connection(), bytes);
  }

  Task<Result<void>> send(std::string address, u16 method, Buffer body, runtime::Duration timeout) override {
    const runtime::Instant deadline = detail::deadline_after(context_->env.executor(), timeout);
    const std::shared_ptr<detail::Peer>& peer = peer_of(address);
    if (is_self(*peer)) return detail::OwnChannel::send_until(own_, method, std::move(body), deadline);
    if (peer->is_open())
      return detail::Connection::send_until(peer->connection(), method, std::move(body), deadline);
    return detail::Peer::send_until(peer, method, std::move(body), deadline);
  }

  Result<void> renew(const Credentials& enrolled) override {
    const std::shared_ptr<const detail::TlsSettings> before = context_->tls.value_or(nullptr);
    TRY_ASSIGN(context_->tls, detail::TlsSettings::create(enrolled));
    if (!before || before->newest_authority() == (*context_->tls)->newest_authority()) return {};
    // Nodes see only from new connections that this client is ready for the next authority.
    for (const auto& [address, peer] : peers_)
      peer->disconnect({Errc::connection_lost, "the cluster has a new authority"});
    return {};
  }

  void expect(const std::string& address, NodeId node) override { peer_of(address)->expect(node); }
  void call_self_by(Server& server) override { own_ = server.own_channel(); }

  Task<void> stop() override {
    handlers_.stop_accepting();
    for (const auto& [address, peer] : peers_) peer->stop(false);
    // Destroy these instead of waiting for them: a silent host would hold us up for the whole time limit.
    dials_.reset();
    fabric_.reset();
    co_await handlers_.join();
  }

  const std::shared_ptr<detail::Peer>& peer_of(const std::string& address) {
    std::shared_ptr<detail::Peer>& peer = peers_[address];
    if (!peer) {
      peer = std::make_shared<detail::Peer>(context_, address, dials_ ? &*dials_ : nullptr, handlers_);
    }
    return peer;
  }

 private:
  bool is_self(const detail::Peer& peer) const {
    return own_ != nullptr && peer.expected() != NodeId{} && peer.expected() == context_->self.node;
  }

  std::shared_ptr<detail::Context> context_;
  std::shared_ptr<detail::OwnChannel> own_;
  std::map<std::string, std::shared_ptr<detail::Peer>> peers_;
  std::optional<runtime::Scope> dials_;  // none after stop()
  std::optional<detail::FabricDialer> fabric_;
  runtime::Scope handlers_;
};

}  // namespace

std::shared_ptr<detail::FabricSession> detail::fabric_session(Client& client, const std::string& address,
                                                              u64 bytes) {
  auto* const real = dynamic_cast<ClientImpl*>(&client);
  return real == nullptr ? nullptr : real->fabric_session(address, bytes);
}

Task<Result<Reply>> detail::call_protected(Client& client, std::string address, u16 method, Buffer body,
                                           Buffer payload, runtime::Duration timeout, Protection protection) {
  auto* const real = dynamic_cast<ClientImpl*>(&client);
  std::shared_ptr<Connection> connection =
      real == nullptr || runtime::is_traced() ? nullptr : real->connection_for_bulk(address);
  if (!connection)
    return client.call_bulk(std::move(address), method, std::move(body), std::move(payload), timeout);
  return Connection::exchange(std::move(connection), method, std::move(body), std::move(payload),
                              deadline_after(real->executor(), timeout), protection);
}

std::shared_ptr<detail::Peer> detail::find_peer(Client& client, const std::string& address) {
  auto* const real = dynamic_cast<ClientImpl*>(&client);
  return real == nullptr ? nullptr : real->peer_of(address);
}

std::unique_ptr<Client> Client::create(runtime::Env& env, Identity self, const MethodTable* methods,
                                       Limits limits) {
  return std::make_unique<ClientImpl>(
      std::make_shared<detail::Context>(env, std::move(self), methods, limits));
}

}  // namespace claudefs::net
