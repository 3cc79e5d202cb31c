// The cluster's load as text and as JSON. Each table is cut to its `max_rows` busiest rows.
#pragma once

#include <string>

#include <nlohmann/json_fwd.hpp>

#include "admin/load_report.h"

namespace claudefs::manage {

std::string load_summary(const admin::LoadRow& row);
std::string load_text(const admin::LoadReport& report, std::size_t max_rows);
nlohmann::json load_json(const admin::LoadRow& row);
nlohmann::json load_json(const admin::LoadReport& report, std::size_t max_rows);

}  // namespace claudefs::manage
