// `claudefs keys` and `claudefs unlock`. See app/cli.h.
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_keys(Cli& cli);
void add_secret_commands(Cli& cli, CLI::App* keys);

}  // namespace claudefs::app
