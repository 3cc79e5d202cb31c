// Steps that change inodes of several shards: docs/architecture/steps-over-shards.md. A batch of them is one
// transaction.
#pragma once

#include "meta/ops/ops.h"
#include "meta/steps.h"

namespace claudefs::meta {

// For a client, whose context has the rows of all shards. Adds to `keys` what the step needs for itself.
Result<Buffer> run_spanning_step(ApplyContext& context, const Step& step, StepKeys& keys);
// For the leader of the shard to which each operation would have been sent alone.
runtime::Task<Result<Buffer>> run_spanning_steps(NamespaceService* leader, ShardId shard,
                                                 cluster::RequestId id, std::vector<Step> steps);

}  // namespace claudefs::meta
