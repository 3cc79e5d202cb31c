// Damage to the Raft log or the journal of a node that has the only copy. Such a node refuses to start until
// an administrator accepts the loss. docs/devices.md
#pragma once

#include "node/node.h"

namespace claudefs::node {

// Changes nothing. Errors: corrupt (says what is damaged and what to do), and those of the stores.
runtime::Task<Result<void>> check_logs(runtime::Env& env, const Options& options);

// Gives up what cannot be read, so that check_logs() passes. The node must not run. Returns the directory
// with a report and the old Raft log. Errors: not_configured (there is no such damage), corrupt (the metadata
// store is lost), and those of the stores.
runtime::Task<Result<std::string>> accept_data_loss(runtime::Env& env, const Options& options);

// A sentence that names the time after which changes are lost. Empty if the report has none.
runtime::Task<std::string> describe_cutoff(runtime::Env& env, std::string report);

// Raises an alert until the administrator removes the reports of accepted losses.
runtime::Task<void> alert_of_data_loss(Node& node);

// While the node is alone, writes a checkpoint whenever the Raft log has a new file. Only the metadata store
// can show that the newest file is missing.
runtime::Task<void> checkpoint_new_log_files(Node& node, std::shared_ptr<const cluster::NodeList> nodes);

}  // namespace claudefs::node
