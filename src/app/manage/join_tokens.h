// The subcommands `tokens` and `cancel-token` of `claudefs client` and `claudefs node`.
#pragma once

#include "app/cli.h"
#include "meta/clients.h"

namespace claudefs::app {

void add_join_token_commands(Cli& cli, CLI::App* group, meta::Enrols enrols);

}  // namespace claudefs::app
