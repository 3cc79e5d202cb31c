// The part of `claudefs status` about this machine's mounts: what each survives if its process dies, and its
// use of the page cache.
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "cluster/membership.h"
#include "manage/local/mount_page_cache.h"
#include "manage/local/mount_survival.h"

namespace claudefs::manage {

struct LocalMount {
  std::string mount_point;
  MountSurvival survival;
  std::optional<MountPageCache> page_cache{};
};

// Asks the mounts of this cluster. Blocks for about two seconds at most, however many of them hang.
std::vector<LocalMount> ask_local_mounts(const cluster::ClusterMap& map);
std::string local_mounts_text(const std::vector<LocalMount>& mounts);
nlohmann::json local_mounts_json(const std::vector<LocalMount>& mounts);

}  // namespace claudefs::manage
