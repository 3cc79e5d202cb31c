// Holds the requests of enrolled clients against their rights (meta/rights.h). Nodes, and whoever knows the
// cluster's secret, may do everything.
#pragma once

#include "cluster/shard_call.h"
#include "meta/operation_table.h"

namespace claudefs::meta {

// Says which operations of the namespace are for clients.
void open_to_clients(OperationTable& table);

// May change `request`: a client whose root is nobody cannot open a session that says otherwise.
// Errors: access_denied, read_only
Result<void> check_rights(const net::Subject& from, const OperationTable& table,
                          cluster::ShardRequest& request);

// A client with rights to only some volumes must see neither the list of the others nor their policies.
void hide_other_volumes(const net::Subject& from, u16 kind, cluster::ShardReply& reply);

}  // namespace claudefs::meta
