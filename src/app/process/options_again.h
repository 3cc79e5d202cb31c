// Reads the options of a command a second time, while it runs.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "app/cli.h"

namespace claudefs::app {

// What each option of a command says, wherever that came from. An option that was not given says its default.
using OptionTexts = std::map<std::string, std::string>;
OptionTexts texts_of(const CLI::App& command);
// The names of the options that say something else.
std::vector<std::string> differences(const OptionTexts& before, const OptionTexts& now);

// Reads the command line of this process, the environment and the configuration file as at the start. `again`
// has the options of `command`, which is one of those of `first`. Errors: invalid_argument, with the line of
// the mistake.
Result<OptionTexts> read_options_again(Cli& again, const std::string& command, const Cli& first);

}  // namespace claudefs::app
