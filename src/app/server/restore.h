// Restores a lost cluster from its object store: what `setup --restore` and `repair --from-s3` share.
// docs/recovery.md
#pragma once

#include <string>

#include "app/cli.h"
#include "cluster/spec.h"
#include "manage/core/backup_cluster.h"

namespace claudefs::app {

struct RestoreFlags {
  bool wanted = false;
  StoreFlags store;
  std::string cluster_file;
  std::string key_file;
  std::string copy;
  bool take_over = false;
};
// In commands/repair.cpp.
void add_store_options(CLI::App* command, StoreFlags& flags);
void add_restore_options(CLI::App* command, RestoreFlags& flags);  // all but `wanted` and `cluster_file`
void add_setup_restore(CLI::App* setup, RestoreFlags& flags);      // --restore, and all that goes with it

// Both print what came back. The servers of `spec` run, are empty, and must be restarted afterwards.
Result<void> restore_into_servers(const RestoreFlags& flags, const StoreAccess& access,
                                  const cluster::ClusterSpec& spec);
// Fills the empty data directory of a node that does not run yet. Returns the cluster with only that node.
Result<cluster::ClusterSpec> restore_first_node(const RestoreFlags& flags, const cluster::NodeSpec& self,
                                                const std::string& data, u64 size_bytes);

}  // namespace claudefs::app
