// Makes a node enforce the current rights of enrolled clients, which may differ from their certificates.
// Shard 0 has them, and raises the epoch of the node map when they change.
#pragma once

#include "node/node.h"

namespace claudefs::node {

// Enforces the rights that this node knew when it last ran.
Result<void> restore_client_rights(const store::Kv& kv, net::Server& server);
// Never returns. All arguments outlive the task.
runtime::Task<void> follow_client_rights(Node& node, const cluster::NodeList& nodes, store::Kv& kv,
                                         net::Server& server);

}  // namespace claudefs::node
