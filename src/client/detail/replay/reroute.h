// The servers may have split a directory during the outage. That is no conflict: the change only has to go to
// the fragments that have its names now.
#pragma once

#include "client/detail/replay/replay_requests.h"

namespace claudefs::client {

// True if the shard has refused the change for that reason.
bool needs_reroute(const PendingChange& change, Errc verdict);
// Returns the changes that replace it. Errors: a conflict; cancelled.
Task<Result<std::vector<PendingChange>>> reroute(ClusterSession* session, PendingChange change);

}  // namespace claudefs::client
