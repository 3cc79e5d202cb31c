// Alerts while a client is connected that cannot read data under a rotated key: docs/keys.md.
#pragma once

#include "meta/shard_service.h"
#include "net/rpc.h"

namespace claudefs::node {

// `server` may be set later.
void watch_outdated_clients(meta::ShardService& service, const std::unique_ptr<net::Server>& server);

}  // namespace claudefs::node
