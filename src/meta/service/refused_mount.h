// Explains to an enrolled client why it may not mount a volume.
#pragma once

#include "meta/shard_machine.h"

namespace claudefs::meta {

// If `request` opens a session for a volume that `from` may not mount, returns text for the end of the error,
// which names the allowed volumes. Otherwise, or without a replica of shard 0, it is empty.
std::string explain_refused_mount(const net::Subject& from, const cluster::ShardRequest& request,
                                  const ShardMachine* first_shard);

}  // namespace claudefs::meta
