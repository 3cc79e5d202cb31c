#include "access/nfs/v4/clients.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "base/log.h"

namespace claudefs::access::nfs::v4 {

using runtime::Task;

namespace {

bool is_same_user(const Credentials& one, const Credentials& other) {
  return one.known == other.known && one.uid == other.uid;
}

constexpr runtime::Duration kLease = std::chrono::seconds(kLeaseSeconds);
constexpr runtime::Duration kSilentMost = std::chrono::minutes(3);  // though nobody wants what the client has
constexpr runtime::Duration kLookEvery = std::chrono::seconds(1);
constexpr runtime::Duration kStoodStill = std::chrono::seconds(5);
// Somebody may introduce ever new clients. These bounds are above what all connections together need.
constexpr std::size_t kUnconfirmedMost = 16'384;
constexpr std::size_t kClientsMost = 65'536;
constexpr std::size_t kSessionsMost = 16;  // of one client

}  // namespace

// RFC 8881, section 18.35.4.
Clients::Introduced Clients::introduce(Buffer name, Verifier incarnation, const Credentials& who, bool update,
                                       const std::string& address) {
  const std::string key = address + " " + std::string(name.text());
  const auto at = names_.find(key);
  const Named known = at == names_.end() ? Named() : at->second;
  const ClientPtr& confirmed = known.confirmed;
  if (update) {
    if (confirmed == nullptr) return {Status::no_entry, {}};
    if (confirmed->incarnation != incarnation) return {Status::not_same, {}};
    if (!is_same_user(confirmed->who, who)) return {Status::not_owner, {}};
    return {Status::ok, confirmed};
  }
  if (confirmed != nullptr) {
    const bool same = is_same_user(confirmed->who, who);
    if (!same && holds_anything(*confirmed)) return {Status::client_in_use, {}};
    if (same && confirmed->incarnation == incarnation) return {Status::ok, confirmed};
    if (!same) forget(confirmed);
  }
  if (known.unconfirmed != nullptr) forget(known.unconfirmed);
  if (unconfirmed_.size() >= kUnconfirmedMost) forget(clients_.at(*unconfirmed_.begin()));
  auto made = std::make_shared<Client>(opens_, detached_);
  made->id = first_ | next_++;
  made->name = Buffer::copy_of(name.span());  // the call's own bytes may be many
  made->incarnation = incarnation;
  made->key = key;
  made->identity = detail::owner_identity(std::bit_cast<u64>(incarnation), name.text());
  made->who = who;
  made->heard = env_.now();
  clients_[made->id] = made;
  names_[key].unconfirmed = made;
  unconfirmed_.insert(made->id);
  return {Status::ok, made};
}

void Clients::forget(ClientPtr client) {
  client->ended = true;
  clients_.erase(client->id);
  unconfirmed_.erase(client->id);
  const auto at = names_.find(client->key);
  if (at == names_.end()) return;
  Named& named = at->second;
  if (named.confirmed == client) named.confirmed.reset();
  if (named.unconfirmed == client) named.unconfirmed.reset();
  if (named.confirmed == nullptr && named.unconfirmed == nullptr) names_.erase(at);
}

ClientPtr Clients::find(u64 client) const {
  const auto at = clients_.find(client);
  return at == clients_.end() ? nullptr : at->second;
}

std::vector<ClientPtr> Clients::all() const {
  std::vector<ClientPtr> out;
  for (const auto& [id, client] : clients_) out.push_back(client);
  return out;
}

bool Clients::has_room_for(const Client& client) const {
  return client.sessions.size() < kSessionsMost &&
         (client.confirmed || clients_.size() - unconfirmed_.size() < kClientsMost);
}

Task<void> Clients::confirm(ClientPtr client) {
  if (client->confirmed) co_return;
  client->confirmed = true;
  unconfirmed_.erase(client->id);
  Named& named = names_.at(client->key);
  named.unconfirmed.reset();
  ClientPtr older = std::exchange(named.confirmed, client);
  if (older != nullptr) co_await end(std::move(older));
}

std::shared_ptr<Session> Clients::make_session(ClientPtr client, ChannelLimits limits) {
  const u64 parts[2] = {first_, next_++};
  SessionId id{};
  std::memcpy(id.data(), parts, sizeof(parts));
  auto made = std::make_shared<Session>(env_, id);
  made->shared = std::make_shared<SharedSession>(limits, client->opens.readable());
  shared_sessions_->add(id, made->shared);
  client->sessions.insert(made->id);
  made->client = std::move(client);
  sessions_[made->id] = made;
  return made;
}

std::shared_ptr<Session> Clients::find(const SessionId& id) const {
  const auto at = sessions_.find(id);
  return at == sessions_.end() ? nullptr : at->second;
}

std::shared_ptr<Session> Clients::find_called(const Client& client) const {
  for (const SessionId& id : client.sessions)
    if (std::shared_ptr<Session> session = find(id); session != nullptr && session->back.is_up())
      return session;
  return nullptr;
}

void Clients::end(const SessionId& id) {
  const auto at = sessions_.find(id);
  if (at == sessions_.end()) return;
  shared_sessions_->remove(id);
  at->second->client->sessions.erase(id);
  sessions_.erase(at);
}

void Clients::revoke_delegations(const Client& client) {
  for (const SessionId& id : client.sessions) find(id)->shared->end_loan();
  delegations_.revoke_all(client.id);
}

Task<void> Clients::end(ClientPtr client, detail::LockFate fate) {
  forget(client);
  while (!client->sessions.empty()) end(SessionId(*client->sessions.begin()));
  delegations_.end_all(client->id);
  co_await client->opens.close_all(fate);
}

Task<void> Clients::end_silent() {
  forgive_own_silence();
  seen_running_ = env_.now();
  (void)co_await end_silent_for(kSilentMost);
}

// This process stood still, and what clients have sent meanwhile may not be read yet.
void Clients::forgive_own_silence() {
  if (!seen_running_ || env_.now() - *seen_running_ < kStoodStill) return;
  for (const auto& [id, client] : clients_) client->heard = env_.now();
  seen_running_ = env_.now();
}

Task<bool> Clients::end_expired() {
  // Many may meet what is in the way, and ask again and again.
  if (env_.now() - looked_ < kLookEvery) co_return false;
  looked_ = env_.now();
  forgive_own_silence();
  co_return co_await end_silent_for(kLease);
}

runtime::Duration Clients::silence_of(const Client& client) const {
  const runtime::Instant now = env_.now();
  runtime::Instant heard = client.heard;
  for (const SessionId& id : client.sessions) heard = std::max(heard, find(id)->shared->last_used(now));
  return now - heard;
}

Task<bool> Clients::end_silent_for(runtime::Duration time) {
  // Mounts and other gateways cannot ask us for its locks, so the cluster must know when the lease is over.
  const auto is_due = [this, time](const Client& client) {
    if (client.ended || env_.now() - client.heard < kLease) return false;
    const runtime::Duration silence = silence_of(client);
    if (silence < kLease) return false;
    return !client.confirmed || silence >= time || client.opens.excludes_others();
  };
  std::vector<ClientPtr> silent;
  for (const auto& [id, client] : clients_)
    if (is_due(*client)) silent.push_back(client);
  const bool any = !silent.empty();
  for (ClientPtr& client : silent) {
    if (!is_due(*client)) continue;  // meanwhile
    if (!client->opens.empty())
      log::warn("nfs", "a client is silent; what it had open and locked is free now",
                {log::kv("client", client->name.text())});
    if (expired_.size() >= kClientsMost) expired_.erase(expired_.begin());
    if (client->confirmed) expired_.insert(client->identity);
    co_await end(std::move(client), detail::LockFate::expire);
  }
  co_return any;
}

void Clients::forget_all() {
  for (const auto& [id, client] : clients_) delegations_.end_all(id);
  for (const auto& [id, session] : sessions_) shared_sessions_->remove(id);
  sessions_.clear();
  names_.clear();
  unconfirmed_.clear();
  clients_.clear();
}

}  // namespace claudefs::access::nfs::v4
