// Finds what makes a cluster slow or unsafe: for `claudefs why`, the web UI and the metrics.
#pragma once

#include <string>
#include <vector>

#include "admin/load_report.h"
#include "manage/reports/status_report.h"

namespace claudefs::manage {

struct Problem {
  std::string kind;  // stable, for programs; docs/top.md lists them
  std::string cause, evidence, fix;
};

// The gravest come first. Never empty for a cluster that is degraded or unavailable.
std::vector<Problem> diagnose(const Result<StatusReport>& status, const admin::LoadReport& load);
nlohmann::json problems_json(const std::vector<Problem>& problems);

}  // namespace claudefs::manage
