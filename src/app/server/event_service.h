// A server's part in the history of events and in sending alerts: docs/events.md.
#pragma once

#include "base/result.h"
#include "runtime/task.h"

namespace claudefs::node {
class Node;
}

namespace claudefs::app {

// Only a server's own configuration has these, because the command runs there and the request comes from
// there.
struct AlertOptions {
  std::string webhook, secret_file, command;
  std::string secret;  // from `secret_file`
};
// Checks the options, and reads the secret.
Result<AlertOptions> load_alert_options(AlertOptions options);

// Runs until it is destroyed. `options` may change meanwhile.
runtime::Task<void> serve_events(node::Node& node, const AlertOptions& options);

}  // namespace claudefs::app
