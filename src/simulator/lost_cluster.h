// All servers of a cluster are lost with their disks, and new ones get everything back from its object store.
#pragma once

#include "simulator/invariants.h"

namespace claudefs::simulator {

// Nobody must be changing anything. Afterwards the servers run again, and everything is as it was.
void lose_all_servers(Cluster& cluster, const Complain& complain);

// The same at a random moment, while clients write and delete, and the store is slow. The newest backup that
// the cluster had reported must come back, or a later one; backup_writer.h says what it must hold.
void lose_all_under_load(Cluster& cluster, const Complain& complain);
// Without waiting, so the cluster goes back to its newest backup.
Result<meta::Hlc> lose_all_now(Cluster& cluster);

}  // namespace claudefs::simulator
