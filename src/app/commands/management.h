// Subcommands for monitoring and remote management. See app/cli.h.
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_top(Cli& cli);  // top and why
void add_web(Cli& cli);
void add_trace(Cli& cli);
void add_search(Cli& cli);  // query, find, du and report

}  // namespace claudefs::app
