// Who serves the content of files in layouts: all gateways of the cluster, because each has every file.
#pragma once

#include <functional>

#include "access/nfs/v4/types.h"
#include "meta/gateways.h"

namespace claudefs::access::nfs::v4 {

using DeviceId = std::array<std::byte, 16>;

class DataServers {
 public:
  void learn(meta::Gateways now);
  const std::vector<meta::Gateway>& all() const { return all_; }
  // nullptr: it is gone.
  const meta::Gateway* find(const DeviceId& id) const;
  static DeviceId id_of(const meta::Gateway& server);

  struct Part {
    u64 offset = 0, length = 0;  // in the file; the greatest number: to its end
    meta::Gateway server;
  };
  using IsUsable = std::function<bool(const DeviceId&)>;  // by the client that asks
  // The part of a file that has this offset. All gateways answer the same. Nothing: there is no choice, so
  // the client may as well ask the gateway that it has mounted.
  std::optional<Part> part_of(InodeId inode, u64 offset, bool write, const IsUsable& is_usable) const;

 private:
  std::vector<meta::Gateway> all_;  // in the order of their addresses
};

// "10.0.0.1:2049" as RFC 5665 wants it: "tcp", "10.0.0.1.8.1".
struct NetworkAddress {
  std::string network, address;
  static auto fields(auto& self) { return field_list(self.network, self.address); }
};
// Nothing: the host is no number.
std::optional<NetworkAddress> network_address_of(const std::string& address);

}  // namespace claudefs::access::nfs::v4
