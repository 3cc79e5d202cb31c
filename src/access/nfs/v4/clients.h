// Clients, their sessions, and the answers that a session keeps, so that no request is done twice. They live
// as long as this process. After a restart clients begin anew, and ask for what they had.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>

#include "access/nfs/rpc.h"
#include "access/nfs/v4/back_channel.h"
#include "access/nfs/v4/delegations.h"
#include "access/nfs/v4/layouts.h"
#include "access/nfs/v4/opens.h"
#include "access/nfs/v4/shared_session.h"
#include "access/nfs/v4/types.h"

namespace claudefs::access::nfs::v4 {

struct Client;

struct Session {
  Session(runtime::Env& env, const SessionId& id_) : id(id_), back(env, id) {}
  const SessionId id;
  BackChannel back;
  std::shared_ptr<Client> client;
  std::shared_ptr<SharedSession> shared;
};

struct Client {
  Client(AllOpens& all, detail::DetachedLocks& detached) : opens(all, detached) {}
  u64 id = 0;
  Buffer name;      // as the client calls itself
  std::string key;  // its name and our address: each address is a server of its own
  Verifier incarnation{};
  u64 identity = 0;  // of name and incarnation: the same at every gateway
  Credentials who;
  bool confirmed = false;
  u32 sequence = 1;             // of its next CREATE_SESSION
  std::vector<Buffer> created;  // the answer to the last one
  bool reclaims = true;         // it may ask for what it had before a restart of this server
  std::set<SessionId> sessions;
  runtime::Instant heard{};  // by the main reactor
  std::string at;            // our own address at which it came last
  bool ended = false;        // requests may still be under way
  Opens opens;
  Layouts layouts;
  runtime::Instant no_delegations_until{};
  runtime::Instant relies_until{};  // see Clients::relies_on_lost
};
using ClientPtr = std::shared_ptr<Client>;

class Clients {
 public:
  Clients(runtime::Env& env, detail::DetachedLocks& detached)
      : env_(env), detached_(detached), first_(env.random().next() & ~u64{0xffffffff}) {}

  struct Introduced {
    Status status = Status::ok;
    ClientPtr client;
  };
  // EXCHANGE_ID
  Introduced introduce(Buffer name, Verifier incarnation, const Credentials& who, bool update,
                       const std::string& address = {});
  ClientPtr find(u64 client) const;
  std::vector<ClientPtr> all() const;
  // Whether one more may be confirmed, or have one more session.
  bool has_room_for(const Client& client) const;
  // The client is who it says: what an earlier incarnation had goes.
  runtime::Task<void> confirm(ClientPtr client);
  std::shared_ptr<Session> make_session(ClientPtr client, ChannelLimits limits);
  std::shared_ptr<Session> find(const SessionId& id) const;
  // One over which the client can be called now, if any.
  std::shared_ptr<Session> find_called(const Client& client) const;
  void end(const SessionId& id);
  std::shared_ptr<const SharedSessions> shared_sessions() const { return shared_sessions_; }
  void revoke_delegations(const Client& client);
  runtime::Task<void> end(ClientPtr client, detail::LockFate fate = detail::LockFate::release);
  // Ends clients that have been silent for long, or for their lease if they exclude others.
  runtime::Task<void> end_silent();
  // Something is in the way of another client: ends those whose lease is over. Returns whether there were
  // any.
  runtime::Task<bool> end_expired();
  // Only when nobody calls any more. Locks end with the session of the client library.
  void forget_all();
  std::size_t size() const { return clients_.size(); }
  AllOpens& opens() { return opens_; }
  Delegations& delegations() { return delegations_; }
  const Delegations& delegations() const { return delegations_; }
  // The client may still rely on delegations that it has lost, here or with a process that has ended. Of a
  // file that Linux believes to have a delegation of, it takes a new time of the last change for that of its
  // own content, and keeps the old one.
  bool relies_on_lost(const Client& client) const {
    return client.reclaims || env_.now() < client.relies_until || delegations_.has_revoked(client.id);
  }
  // Whether it is reclaiming because its lease ran out at this gateway.
  bool had_expired(const Client& client) const { return expired_.contains(client.identity); }
  void reclaim_completed(const Client& client) { expired_.erase(client.identity); }
  // It has just said what it has left.
  void forgets_lost(Client& client) const { client.relies_until = env_.now() + std::chrono::seconds(10); }
  bool holds_anything(const Client& client) const {
    return !client.sessions.empty() || !client.opens.empty() || delegations_.has_any(client.id);
  }

 private:
  struct Named {
    ClientPtr confirmed, unconfirmed;
  };
  void forget(ClientPtr client);
  runtime::Task<bool> end_silent_for(runtime::Duration time);
  void forgive_own_silence();
  runtime::Duration silence_of(const Client& client) const;
  runtime::Env& env_;
  detail::DetachedLocks& detached_;
  std::set<u64> expired_;  // identities
  u64 first_;              // ids of clients and sessions of this process begin with it
  u64 next_ = 1;
  AllOpens opens_;
  Delegations delegations_;
  std::map<u64, ClientPtr> clients_;
  std::map<std::string, Named, std::less<>> names_;
  std::set<u64> unconfirmed_;  // the oldest first
  std::map<SessionId, std::shared_ptr<Session>> sessions_;
  const std::shared_ptr<SharedSessions> shared_sessions_ = std::make_shared<SharedSessions>();
  runtime::Instant looked_{};  // for expired ones
  std::optional<runtime::Instant> seen_running_;
};

}  // namespace claudefs::access::nfs::v4
