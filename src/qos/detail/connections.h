// A node's clients while there are rules. It announces the rules to each, and knows who pays for a request.
#pragma once

#include "qos/detail/usage.h"

namespace claudefs::qos {

inline bool is_from_node(const net::Request& request) {
  return request.peer != NodeId{} && request.from->knows_secret();
}

class Connections {
 public:
  struct Client {
    Payer payer;
    std::optional<std::string> name;  // unknown until its first keep-alive
    runtime::Instant heard;
  };

  explicit Connections(runtime::Env& env) : env_(env), scope_(env.executor()) {}

  void note_keep_alive(const net::Request& request, u64 version);
  Client client_of(SessionId session) const;
  // `named`: the session in the request, or 0. Nobody pays for an administrator's tool that has no session.
  std::optional<Payer> payer_of(const net::Request& request, SessionId named) const;
  void forget_closed();

 private:
  struct Connection {
    SessionId session{};
    u64 version = 0;  // that was announced
  };
  runtime::Task<void> announce(std::weak_ptr<net::Channel> channel, u64 version, SessionId session);

  runtime::Env& env_;
  std::map<std::weak_ptr<net::Channel>, Connection, std::owner_less<>> connections_;
  std::map<SessionId, Client> clients_;
  runtime::Scope scope_;
};

}  // namespace claudefs::qos
