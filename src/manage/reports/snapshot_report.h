// Snapshots as `claudefs snapshot` and the REST API show them.
#pragma once

#include <nlohmann/json.hpp>

#include "client/snapshots.h"

namespace claudefs::manage {

nlohmann::json snapshot_json(const std::string& volume, const meta::Snapshot& snapshot);
nlohmann::json change_json(const client::SnapshotChange& change);
nlohmann::json restored_json(const client::SnapshotRestored& restored);
// With `measure`, each has `unique_bytes`.
runtime::Task<Result<nlohmann::json>> list_snapshots_json(client::SnapshotAdmin admin, bool measure);
// Each name may be a range FIRST%LAST, where either end may be empty. Deletes all or none.
runtime::Task<Result<nlohmann::json>> delete_snapshots(client::SnapshotAdmin admin,
                                                       std::vector<std::string> names, bool dry_run);

}  // namespace claudefs::manage
