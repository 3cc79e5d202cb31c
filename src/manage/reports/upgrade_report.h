// How far the upgrade of a cluster is, for `claudefs status` and `claudefs cluster upgrade`.
#pragma once

#include <string>

#include <nlohmann/json_fwd.hpp>

#include "cluster/formats.h"

namespace claudefs::manage {

std::string level_text(const cluster::Formats& formats);  // a sentence or two
nlohmann::json level_json(const cluster::Formats& formats);

}  // namespace claudefs::manage
