// A batch with steps for several shards is a transaction. Each shard promises its steps, and runs them when
// the batch is decided: docs/architecture/steps-over-shards.md.
#pragma once

#include "meta/ops/ops.h"
#include "meta/steps.h"

namespace claudefs::meta {

// For the leader of the shard, when no other session has a lease on what `claims` names.
runtime::Task<Result<Buffer>> prepare_steps(NamespaceService* leader, ShardId shard, PrepareSteps op,
                                            Claims claims);
// Runs one step of CommitSteps. `limited`: somebody has a quota in this shard.
Result<void> run_promised(ApplyContext& context, const Step& step, bool limited);
// Lowers the stamp up to which the outbox has delivered all, while promised steps still owe references to
// chunks. That keeps these chunks from being reclaimed.
Hlc promises_kept_until(const ReadContext& context, Hlc delivered);

}  // namespace claudefs::meta
