// Administrative access to the connections of a server that Server::start() has made.
#pragma once

#include <vector>

#include "net/rpc.h"

namespace claudefs::net {

struct ConnectionInfo {
  std::string address;  // as Channel::peer_address()
  bool tls = false;
  std::string release;  // of the peer; empty before 0.3.0
  static auto fields(auto& self) { return field_list(self.address, self.tls, self.release); }
};
std::vector<ConnectionInfo> connections_of(const Server& server);

// To a node: its incoming connections.
struct ListConnections {
  static constexpr u16 kMethod = 0x01c8;
  struct Reply {
    std::vector<ConnectionInfo> connections;
    static auto fields(auto& self) { return field_list(self.connections); }
  };
  static auto fields(auto&) { return field_list(); }
};

// The server also listens at `address`, unless it does by a wildcard, and tells its callers, which spread
// their bulk connections over all its addresses. Errors: those of Network::listen; invalid_argument: too
// many.
Result<void> add_address(Server& server, const std::string& address);

// Subject::rights by client number.
using ClientRights = std::map<u64, std::string>;
// From the next request on, handlers see these rights in place of those in the clients' certificates.
void override_rights(Server& server, ClientRights rights);

}  // namespace claudefs::net
