// Access to a cluster for the commands that administer it.
#pragma once

#include "admin/clients.h"
#include "manage/core/cluster_access.h"

namespace claudefs::manage {

// Like load_cluster_file(), but refuses the file of an enrolled client.
Result<cluster::ClusterSpec> load_admin_file(const std::string& path);

// Runs `work` with a connection to the cluster of such a file. The router has the cluster map by then.
using AdminWork = std::function<runtime::Task<Result<void>>(runtime::Env&, ClusterClient&)>;
Result<void> run_as_admin(const std::string& cluster_file, AdminWork work);

inline admin::Cluster admin_of(runtime::Env& env, ClusterClient& cluster) {
  return {env, *cluster.rpc, *cluster.router};
}

// admin::find_join_address() for a command.
Result<std::string> find_join_address(const std::string& cluster_file);

}  // namespace claudefs::manage
