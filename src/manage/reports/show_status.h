// Prints a cluster's status: for `claudefs status` and `claudefs playground status`.
#pragma once

#include <string>

#include "base/result.h"
#include "cluster/spec.h"

namespace claudefs::manage {

struct StatusOptions {
  std::string address;  // ask this node first; "" for the nodes of the spec
  bool json = false;
  bool watch = false;
  std::string wait{};            // "healthy" or "available"; empty: do not wait
  unsigned timeout_seconds = 0;  // of the wait; 0: none
};
// Sets `exit_code` to 3 if the cluster is unavailable, or if the wait has timed out.
Result<void> show_status(const cluster::ClusterSpec& spec, StatusOptions options, int& exit_code);

}  // namespace claudefs::manage
