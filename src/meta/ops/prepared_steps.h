// A batch with steps for several shards is a transaction. Each shard promises its steps, and runs them when
// the batch is decided: docs/architecture/steps-over-shards.md.
#pragma once

#include "meta/ops/ops.h"
#include "meta/steps.h"

namespace claudefs::meta {

// For the leader of the shard, when no other session has a lease on what `claims` names.
runtime::Task<Result<Buffer>> prepare_steps(NamespaceService* leader, ShardId shard, PrepareSteps op,
                                            Claims claims);
// Up to when the shard has sent all references to chunks that commits were promised. `delivered` is that of
// its outbox.
Hlc promises_kept_until(const ReadContext& context, Hlc delivered);

}  // namespace claudefs::meta
