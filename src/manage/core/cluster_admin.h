// Operations on the whole cluster, for the commands and the REST API.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "admin/clients.h"
#include "cluster/formats.h"
#include "cluster/spec.h"
#include "data/fsck.h"

namespace claudefs::manage {

// With `asks_store`, it also verifies the newest backup.
runtime::Task<Result<data::FsckReport>> check_file_system(
    admin::Cluster cluster, data::FsckOptions options,
    std::function<void(const data::FsckProgress&)> on_progress);
nlohmann::json fsck_json(const data::FsckReport& report);

runtime::Task<Result<cluster::Formats>> ask_level(admin::Cluster cluster);
// Raises the level now, which rules out a downgrade. Keeps `formats` current, also if it fails.
runtime::Task<Result<void>> finish_upgrade(admin::Cluster cluster, cluster::Formats& formats);

// `file` names the cluster file in the error.
Result<void> check_tls_change(const cluster::ClusterSpec& spec, bool required, const std::string& file);

}  // namespace claudefs::manage
