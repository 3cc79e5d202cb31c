// Pairs and conflicts as JSON, for the commands and the REST API.
#pragma once

#include <nlohmann/json.hpp>

#include "app/conflict_admin.h"
#include "site/admin.h"

namespace claudefs::app {

nlohmann::json pair_json(const site::PairStatus& pair);
nlohmann::json conflict_json(const std::string& volume, const ConflictEntry& entry);

}  // namespace claudefs::app
