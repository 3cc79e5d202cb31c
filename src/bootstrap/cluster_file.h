// Reads the cluster file, which says where the cluster is and who this process is.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "cluster/shard_call.h"
#include "cluster/spec.h"
#include "net/rpc.h"

namespace claudefs::bootstrap {

inline constexpr const char* kClusterFile = "/etc/claudefs/cluster.toml";

Result<void> check_ed25519();  // all certificates of a cluster use it
// Errors name the file and the remedy. `where_to_look` gives the remedy for a missing file.
Result<cluster::ClusterSpec> load_cluster_file(
    const std::string& path,
    const std::function<std::string()>& where_to_look = [] { return "`claudefs enroll` creates one"; });
// If the answering cluster is not the one of `cluster_file`, makes the error say so.
Error explained(Error error, const std::string& cluster_file);
net::Identity identity_of(const cluster::ClusterSpec& spec, NodeId self);
std::vector<std::string> addresses_of(const cluster::ClusterSpec& spec);

// A client of the cluster without a session.
struct ClusterClient {
  std::unique_ptr<net::Client> rpc;
  std::unique_ptr<cluster::Router> router;
};
ClusterClient connect_cluster(runtime::Env& env, const cluster::ClusterSpec& spec,
                              std::vector<std::string> seeds, runtime::Duration give_up_after);

}  // namespace claudefs::bootstrap
