// Access to a cluster for the commands that administer it.
#pragma once

#include "app/cluster_access.h"

namespace claudefs::app {

// Like load_cluster_file(), but refuses the file of an enrolled client.
Result<cluster::ClusterSpec> load_admin_file(const std::string& path);

// Runs `work` with a connection to the cluster of such a file. The router has the cluster map by then.
using AdminWork = std::function<runtime::Task<Result<void>>(runtime::Env&, ClusterClient&)>;
Result<void> run_as_admin(const std::string& cluster_file, AdminWork work);

// The address of a node that answers now, for a new machine. Prefers nodes that are expected to stay.
Result<std::string> find_join_address(const std::string& cluster_file);

}  // namespace claudefs::app
