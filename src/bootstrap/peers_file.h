// `cluster.toml.peers` lists the nodes that joined after the founders. A server keeps it current, so that
// commands, and the node itself with a new disk, find the cluster when the founders are gone. It is a file of
// its own because the server may not write the cluster file or its directory.
#pragma once

#include <string>

#include "cluster/node_map.h"

namespace claudefs::bootstrap {

std::string peers_file_of(const std::string& cluster_file);
// Adds the listed addresses to `spec.others`. Ignores a missing file, invalid lines, and another cluster's
// list.
void read_peers_file(const std::string& cluster_file, cluster::ClusterSpec& spec);
// Writes only if the list has changed.
Result<void> write_peers_file(const std::string& cluster_file, const net::ClusterId& cluster,
                              const cluster::NodeMap& map);

}  // namespace claudefs::bootstrap
