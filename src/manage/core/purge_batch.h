// Has the shards judge a batch of candidates, and remove those that are unused: docs/architecture/purge.md.
#pragma once

#include <functional>

#include "cluster/shard_call.h"
#include "meta/unused_files.h"
#include "runtime/env.h"

namespace claudefs::manage {

struct PurgeBatch {
  meta::PurgeRule rule;
  bool removes = false;
  u64 ahead_seconds = 0;  // only without `removes`
  std::vector<meta::PurgeCandidate> files;
  // Called at most once for each of `files`, as soon as its verdict is final. With `removes`, that is never
  // `due`.
  std::function<void(std::size_t index, const meta::PurgeFinding&)> report;
};

// After an error, files that were not reported may have been removed. Errors: those of meta::PurgeFiles.
runtime::Task<Result<void>> run_purge_batch(runtime::Env* env, cluster::Router* router, PurgeBatch batch);

}  // namespace claudefs::manage
