// Pairs and conflicts as JSON, for the commands and the REST API.
#pragma once

#include <nlohmann/json.hpp>

#include "manage/core/conflict_admin.h"
#include "manage/core/site_admin.h"

namespace claudefs::manage {

nlohmann::json pair_json(const site::PairStatus& pair);
std::string recovery_point_line(const site::PairStatus& pair);  // empty if there is nothing to say
nlohmann::json site_token_json(const std::string& token);
nlohmann::json unpaired_json(const Unpaired& done);
nlohmann::json verified_json(const site::Pair& pair, const site::Verified& done);
nlohmann::json conflict_json(const std::string& volume, const ConflictEntry& entry);

}  // namespace claudefs::manage
