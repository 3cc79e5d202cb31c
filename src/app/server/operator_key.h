// A server's options `operator-key-file` and `key-command`. docs/keys.md
#pragma once

#include "node/keyring.h"

namespace claudefs::app {

struct OperatorKey {
  std::string file;
  std::string command;

  node::KeySource preferred() const;
  // Blocks. See node::KeyOptions::read. Errors: not_configured, locked (for a passphrase).
  Result<std::vector<std::string>> read(node::KeySource source) const;
};

}  // namespace claudefs::app
