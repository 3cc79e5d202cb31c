// Changes and consumers as `claudefs changes` shows them: docs/changes.md.
#pragma once

#include <nlohmann/json.hpp>

#include "client/snapshots.h"
#include "feed/reader.h"

namespace claudefs::manage {

nlohmann::json feed_record(VolumeId volume, const feed::Change& change);
// In an audit log, it separates the changes of a deleted volume from those of a new one of the same name.
inline constexpr const char* kNewVolumeChange = "new-volume";
nlohmann::json new_volume_record(const meta::Volume& volume, VolumeId previous);
std::string feed_line(const nlohmann::json& record);

struct ChangeFilter {
  std::string top;                 // without a leading slash
  std::vector<std::string> kinds;  // empty: all
  bool matches(const nlohmann::json& record) const;
};

struct Resync {
  nlohmann::json records;  // the gap, and the diff that covers it
  feed::Cursor next;
};
runtime::Task<Result<Resync>> bridge_gap(client::SnapshotAdmin admin, feed::Cursor from);

runtime::Task<Result<nlohmann::json>> consumers_json(const feed::Source* source);

}  // namespace claudefs::manage
