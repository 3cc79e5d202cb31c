// Records the commands that change a cluster in its audit log.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "base/result.h"

namespace claudefs::manage::audit {

// Of the user who runs this process, with the outcome `started`.
nlohmann::json new_record(const std::string& action, nlohmann::json arguments);

struct Act {
  std::string cluster_file, action;
  nlohmann::json arguments = nlohmann::json::object();
  std::vector<std::string> secrets;  // an error text that has one is not recorded
};

// Records the start and the outcome of `run`, which may set `exit_code`. A cluster that cannot take a record
// may need this very act, so it runs regardless, and the record goes to the backlog.
Result<void> run_and_record(const Act& act, const std::function<Result<void>()>& run,
                            const int& exit_code = 0);

}  // namespace claudefs::manage::audit
