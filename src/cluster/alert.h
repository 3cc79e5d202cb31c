// Problems that a node reports to `claudefs status`.
#pragma once

#include <functional>
#include <string>
#include <vector>
#include "base/fields.h"

namespace claudefs::cluster {

struct Alert {
  std::string kind;      // a stable identifier for programs, such as "backup_stale"
  std::string text;      // cause and fix; equal texts from several nodes are shown once
  bool degrades = true;  // false: a warning, with which the cluster still counts as healthy
  static auto fields(auto& self) { return field_list(self.kind, self.text, self.degrades); }
};

// Appends the alerts that hold right now. It runs on the reactor for each status request, so it must be
// cheap.
using AlertSource = std::function<void(std::vector<Alert>&)>;

}  // namespace claudefs::cluster
