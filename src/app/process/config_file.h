// The TOML configuration file behind --config. It has the same names as the flags, either at the top or in a
// table with the name of the subcommand.
#pragma once

#include <string>

#include <CLI/CLI.hpp>

namespace claudefs::app {
// Sets those options of `command` that neither a flag nor the environment has set. CLI11 itself reads
// configuration files only for the main application, and would let them override the environment. `all` has
// the commands for which the file may have tables. Throws CLI::ParseError, which names the file, line and
// option.
void apply_config_file(CLI::App& command, const CLI::App& all, const std::string& path);
}  // namespace claudefs::app
