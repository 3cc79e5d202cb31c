// What the parts of SnapshotAdmin share.
#pragma once

#include "client/snapshots.h"

namespace claudefs::client {

// "20261231-101500-3f2a"
std::string generate_snapshot_name(runtime::Env& env);
bool is_at_or_below(std::string_view path, std::string_view top);
std::string join_volume_path(const std::string& directory, const std::string& name);
// The normalized `path`, or the snapshot's directory if it is empty. invalid_argument: it is outside of that.
Result<std::string> path_in_snapshot(const meta::Snapshot& snapshot, std::string_view path);

}  // namespace claudefs::client
