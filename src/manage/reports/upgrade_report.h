// How far the upgrade of a cluster is, for `claudefs status` and `claudefs cluster upgrade`.
#pragma once

#include <string>

#include <nlohmann/json_fwd.hpp>

#include "cluster/formats.h"
#include "net/rpc.h"

namespace claudefs::manage {

// The map may come from a node of the first release, which does not tell what nodes read. Then this asks the
// others.
runtime::Task<void> ask_formats(net::Client& rpc, cluster::ClusterMap& map);

std::string level_text(const cluster::Formats& formats);  // a sentence or two
nlohmann::json level_json(const cluster::Formats& formats);

}  // namespace claudefs::manage
