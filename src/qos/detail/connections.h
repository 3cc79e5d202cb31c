// A node's clients while there are rules. It announces the rules to each, and requests credit on behalf of
// those that do not acknowledge them, such as clients of older releases.
#pragma once

#include "qos/gate.h"

namespace claudefs::qos {

class Connections {
 public:
  Connections(runtime::Env& env, cluster::Router& router)
      : env_(env), router_(router), scope_(env.executor()) {}

  void intercept_requests(net::MethodTable& methods);
  void note_keep_alive(const net::Request& request, u64 version);
  std::optional<std::string> client_of(SessionId session) const;
  void forget_closed();

 private:
  struct Connection {
    SessionId session{};
    u64 version = 0;  // that was announced
    std::shared_ptr<Gate> proxy;
  };
  struct Client {
    std::string name;
    runtime::Instant heard;
  };
  runtime::Task<void> announce(std::weak_ptr<net::Channel> channel, u64 version, SessionId session);

  runtime::Env& env_;
  cluster::Router& router_;
  std::map<std::weak_ptr<net::Channel>, Connection, std::owner_less<>> connections_;
  std::map<SessionId, Client> clients_;
  runtime::Scope scope_;
};

}  // namespace claudefs::qos
