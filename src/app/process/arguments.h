// Rules for the arguments of all commands, so that no command can forget them.
#pragma once

#include <map>
#include <span>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>

#include "base/result.h"

namespace claudefs::app {

// Lets numeric options take units: those named after a unit of time take any duration, as in `--days 2w`, and
// inode counts take `1M`. A bare number keeps its meaning. Call it once all commands are there.
void accept_units(CLI::App& parent);

// Before parsing. An unset shell variable turns `--name $A`, `--name=$A` or `--network $A,$B` into an option
// without a value, and CLI11 would take the next option for it. This gives it an empty value instead.
void mark_empty_values(const CLI::App& root, std::vector<std::string>& arguments);

// After parsing. Refuses an empty value that the chosen command would take for "not given", because an unset
// shell variable must not widen a command to another volume or to all users.
// `declared` says for the options of operations whether they may be empty.
Result<void> check_no_empty_values(const CLI::App& root,
                                   const std::map<const CLI::Option*, bool>& declared = {});

// Says what is wrong with the command line: for a missing or unknown verb, which ones there are.
std::string explain_parse_error(const CLI::App& root, std::span<const std::string> arguments,
                                const CLI::ParseError& error);

}  // namespace claudefs::app
