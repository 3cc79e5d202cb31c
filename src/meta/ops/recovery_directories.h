// The directories in which clients keep changes that they could not replay.
#pragma once

#include "meta/shard_service.h"

namespace claudefs::meta {

struct RecoveryDirectoryRecord {
  std::string volume_name;
  std::string name;
  static auto fields(auto& self) { return field_list(self.volume_name, self.name); }
};

// Adds an alert for each volume that has such directories with entries, in the shards that this node leads.
void add_recovery_alerts(ShardService& service, std::vector<cluster::Alert>& alerts);

}  // namespace claudefs::meta
