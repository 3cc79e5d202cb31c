// An operator who encrypts nodes and rotates keys while faults strike, and the checks that this has worked.
#pragma once

#include "simulator/invariants.h"

namespace claudefs::simulator {

// Makes `count` changes at random moments within `time`. If its server dies, a change stops half-way.
void change_keys(Cluster& cluster, u32 round, u32 count, runtime::Duration time);

// Finishes the encryption of all nodes and the re-encryption of all data. Then no Raft log may have a
// plaintext record, and no disk a chunk of an old epoch. The faults must have stopped.
void check_keys(Cluster& cluster, const Complain& complain);

}  // namespace claudefs::simulator
