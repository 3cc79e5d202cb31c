// Tells `claudefs keys secret finish` whether the old secret can be retired.
#pragma once

#include "net/rpc.h"

namespace claudefs::node {

class Node;

struct GetSecretState {
  static constexpr u16 kMethod = 0x0292;
  struct Reply {
    net::Fingerprint newest_authority{};
    bool replacing = false;  // it admits two secrets
    std::vector<std::string> outdated_peers;
    bool outdated_bucket = false;  // the cluster file there lacks the newest secret
    static auto fields(auto& self) {
      return field_list(self.newest_authority, self.replacing, self.outdated_peers, self.outdated_bucket);
    }
  };
  static auto fields(auto&) { return field_list(); }
};

// Also warns for as long as the node admits two secrets. `server` is set before the first request.
void serve_secret_state(Node& node, net::MethodTable& methods, const std::unique_ptr<net::Server>& server);

}  // namespace claudefs::node
