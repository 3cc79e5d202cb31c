// The start of a service's process.
#pragma once

#include "app/manage.h"
#include "manage/local/process.h"

namespace claudefs::app {

// Prepares this process to be a server or a mount: allows many descriptors, prevents core dumps (they would
// contain keys), sends the log to `log_file` ("": standard error), and lets only SIGTERM and SIGINT end it.
Result<void> prepare_process(const std::string& log_file, const std::string& level);

}  // namespace claudefs::app
