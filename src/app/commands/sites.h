// Subcommands for replication between sites. See app/cli.h.
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_site(Cli& cli);
void add_conflict(Cli& cli);
void add_conduit(Cli& cli);

// Pairs the default volumes, unless the second cluster has a pair already.
Result<void> pair_playgrounds(const std::string& first_file, const std::string& second_file);

}  // namespace claudefs::app
