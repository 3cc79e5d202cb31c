// A server takes over what has changed in its options when SIGHUP arrives. docs/configuration.md
#pragma once

#include "app/process/metrics_page.h"
#include "app/server/server.h"
#include "node/node.h"

namespace claudefs::app {

// The texts of two readings of a server's options, compared.
struct OptionChanges {
  std::string taken;     // names of options that a running server takes over
  std::string restarts;  // and of those that it reads only at its start
};
OptionChanges compare_options(const OptionTexts& before, const OptionTexts& now);

// Until destroyed. `options` are those in force.
runtime::Task<void> reload_on_hangup(runtime::Reactor& reactor, ServerOptions& options, node::Node& node,
                                     MetricsPage& page);

}  // namespace claudefs::app
