// What a mount's next process needs before it has a session: docs/architecture/crash-recovery.md.
#pragma once

#include "access/fuse/session.h"
#include "client/record_store.h"
#include "runtime/sync.h"

namespace claudefs::access::fuse {

// Errors say why no session can continue from the records of a dead process.
Result<void> check_resumable(const client::RecordStore& records);

// Says that each request that was read and is unanswered is among `state.waiting`.
client::Record record_drained(client::RecordStore& records, KernelState state, bool allows_idmap);

// Linux keeps a killed program until its request is answered. Until `done` is set, this reads all requests,
// and answers only those of such programs. The others must then be resent.
runtime::Task<void> release_killed_programs(runtime::Env& env, std::unique_ptr<runtime::PacketDevice> device,
                                            std::function<bool(u32 thread)> is_being_killed,
                                            runtime::Event* done);

}  // namespace claudefs::access::fuse
