// Records the commands that change a cluster in its audit log.
#pragma once

#include <nlohmann/json.hpp>

#include "app/cli.h"

namespace claudefs::app::audit {

// Of the user who runs this process, with the outcome `started`.
nlohmann::json new_record(const std::string& action, nlohmann::json arguments);
// Runs cli.run. If that is an administrative act, records its start and its outcome. A cluster that cannot
// take the record may need this very command, so it runs all the same.
Result<void> run_and_record(Cli& cli);

}  // namespace claudefs::app::audit
