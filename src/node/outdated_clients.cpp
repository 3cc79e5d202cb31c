#include "node/outdated_clients.h"

#include <set>

#include "data/active_epoch.h"
#include "net/server_control.h"

namespace claudefs::node {

void watch_outdated_clients(meta::ShardService& service, const std::unique_ptr<net::Server>& server) {
  service.add_alert_source([&service, &server](std::vector<cluster::Alert>& alerts) {
    // Only the replicas of shard 0 know the epoch, and every session is opened at one of them.
    meta::ShardMachine* const first = service.machine(ShardId{0});
    if (!server || first == nullptr || data::active_key_epoch(first->reader()) == 0) return;
    std::set<std::string> hosts;
    for (const net::ConnectionInfo& peer : net::connections_of(*server))
      if (peer.release.empty()) hosts.insert(peer.address.substr(0, peer.address.rfind(':')));
    if (hosts.empty()) return;
    alerts.push_back(
        {"client_lacks_data_key",
         fmt::format("a client on {} runs a release before 0.3.0, so it cannot read data under the rotated "
                     "key and writes with the first key: upgrade it. `claudefs client list` shows all",
                     *hosts.begin())});
  });
}

}  // namespace claudefs::node
