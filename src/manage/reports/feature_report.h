// The fast paths in `claudefs status`: which are in use, and why the others are not.
#pragma once

#include <map>

#include "admin/describe.h"

namespace claudefs::manage {

using NodeFeatures = std::map<NodeId, std::vector<admin::Feature>>;

// A feature is on if any node uses it. Where nodes differ, its text names them.
std::vector<admin::Feature> merge_features(const NodeFeatures& nodes);
// `all` has the merged features and those of this machine.
std::string features_text(const std::vector<admin::Feature>& all, const NodeFeatures& nodes);

}  // namespace claudefs::manage
