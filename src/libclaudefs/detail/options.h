// The options of claudefs_connect(): docs/libraries.md.
#pragma once

#include <string>
#include <string_view>

#include "access/path/tree.h"
#include "bootstrap/connection.h"

namespace claudefs::libclaudefs {

struct Options {
  bootstrap::ConnectOptions connect;
  access::path::TreeOptions tree;
  std::string root;
  unsigned threads = 2;
  unsigned reactors = 1;
};

// From the environment and the state of this process.
Options default_options();
// `text` is NAME=VALUE. Errors: invalid_argument.
Result<void> apply_option(Options& options, std::string_view text);

}  // namespace claudefs::libclaudefs
