// Finds the cluster that the backups in an object store belong to. docs/recovery.md
#pragma once

#include "cluster/spec.h"
#include "manage/core/object_access.h"

namespace claudefs::manage {

// Reads the cluster file. If that is missing or `key_file` is given, unwraps the one in the store instead.
Result<cluster::ClusterSpec> find_backup_cluster(const std::string& cluster_file, const std::string& key_file,
                                                 const StoreAccess& access);

}  // namespace claudefs::manage
