// `claudefs s3` and its subcommands. docs/s3.md
#pragma once

#include "app/cli.h"

namespace claudefs::app {

void add_s3(Cli& cli);
void add_s3_catalog_commands(Cli& cli, CLI::App* group);  // bucket and key

// Creates the volume that holds buckets and keys, if it is missing.
Result<void> prepare_s3_catalog(const std::string& cluster_file);

}  // namespace claudefs::app
