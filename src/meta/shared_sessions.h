// Lets the main reactor answer keep-alives for the shards of all reactors:
// docs/architecture/leases.md#keep-alives-on-a-node.
#pragma once

#include "meta/shard_service.h"

namespace claudefs::meta {

// Takes a keep-alive to a further reactor, after those before it. An empty reply: that reactor is late.
using AskReactor = std::function<runtime::Task<Result<net::Reply>>(unsigned reactor, net::Request)>;

// Call these before a service has shards: the first for the main reactor, then the second on each other one.
void answer_keep_alives_for_all(ShardService& main, AskReactor ask);
void share_sessions(ShardService& further, ShardService& main);

// The next keep-alive of each session reaches the handler on this service's reactor.
void want_keep_alives(ShardService& service);

bool has_fenced(const ShardMachine& shard, SessionId session);  // for the simulator

}  // namespace claudefs::meta
