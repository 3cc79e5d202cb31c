// Checks inside the servers when nothing is under way: no transaction is left, outboxes are empty, replicas
// are equal, counters equal a recount, and each shard of each segment is where the table says.
#pragma once

#include <functional>

#include "simulator/cluster.h"

namespace claudefs::simulator {

using Complain = std::function<void(std::string)>;

// Runs the world until all transactions and messages have ended; complains if they do not.
void await_quiet(Cluster& cluster, runtime::Duration limit, const Complain& complain);
// Compares replicas at equal log indices, and counters with a recount. Nothing may be under way.
void check_replicas(Cluster& cluster, runtime::Duration limit, const Complain& complain);
// Checks that every inode belongs to a volume and that deleted volumes are gone.
void check_volumes(Cluster& cluster, runtime::Duration limit, const Complain& complain);
void check_references(Cluster& cluster, runtime::Duration limit, const Complain& complain);
// Checks that the recorded quota use equals the cost of the inodes, that no shard uses more of a limit than
// it holds, and that all shards together hold what was granted.
void check_quota(Cluster& cluster, const Complain& complain);
// Checks that timestamps follow the time on which most servers agree, even if one clock is wrong.
void check_stamps(Cluster& cluster, const Complain& complain);
// Runs the world until every sealed segment has all its shards.
void await_redundancy(Cluster& cluster, runtime::Duration limit, const Complain& complain);
// Checks that all sealed segments are complete: each shard must be at its holder, even during faults. It
// skips the server `damaged`, whose disk may have lost shards, servers that do not serve, and metadata shards
// without a leader that holds its lease.
void check_sealed(Cluster& cluster, std::optional<u32> damaged, const Complain& complain);
// Checks that the object store has what the segment table says, whole. It skips shards without a leader that
// holds its lease, and objects that the store has lost.
void check_stored(Cluster& cluster, const Complain& complain);
// Runs the world until all live segments are in the object store, and nothing else but copies of metadata.
void await_tidy_store(Cluster& cluster, runtime::Duration limit, const Complain& complain);
// Runs the world until no memory is exposed to RDMA, as must be once all calls have ended.
void await_revoked_keys(Cluster& cluster, runtime::Duration limit, const Complain& complain);
// Flips a bit in a few needed shards of this server that nobody has read since.
void damage_at_rest(Cluster& cluster, Server& server, sim::RandomStream& random);
// Makes every server read all its data; then each shard of each sealed segment must be at its holder and
// intact.
void scrub(Cluster& cluster, runtime::Duration limit, const Complain& complain);

}  // namespace claudefs::simulator
