// A playground's management gateway. Its state, log and process id are in the subdirectory `web`.
#pragma once

#include "app/playground/playground.h"

namespace claudefs::app {

std::optional<pid_t> playground_web_process(const std::string& directory);
// Starts it on loopback unless it is running. Returns a line that says how to sign in.
Result<std::string> start_playground_web(const Playground& playground);

}  // namespace claudefs::app
