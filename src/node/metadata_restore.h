// Brings the metadata of a lost cluster from its object store into a new one, which has the same cluster
// file. docs/architecture/metadata-copies.md
#pragma once

#include <functional>
#include <optional>

#include "cluster/shard_call.h"
#include "meta/tier.h"
#include "node/metadata_copy.h"
#include "objects/object_store.h"

namespace claudefs::node {

struct RestoreParts {  // all outlive the call
  runtime::Env& env;
  cluster::Router& router;
  objects::ObjectStore& store;
  const cluster::ClusterSpec& spec;
  std::function<void(const char* what, u64 done, u64 total)> progress;
  std::optional<meta::Hlc> until = {};  // not the newest copy, but the newest up to then
  // The cluster is there only to read this copy. It never writes to the store, and need not know what came
  // there later.
  bool only_reads = false;
  std::optional<meta::SetTier> tier = {};  // how the restored cluster reaches `store`
  bool take_over = false;                  // even if the original cluster still runs
};
struct RestoreReport {
  meta::Hlc at{};  // the names and attributes are those of then
  u64 rows = 0;
  // Content that had not got to the store when the cluster was lost.
  u64 lost_segments = 0;
  u64 lost_bytes = 0;
  u32 damaged_backups = 0;        // newer ones that were skipped
  meta::Hlc complete_at{};        // of the newest complete backup, if the restored one is incomplete; else 0
  meta::Hlc bypassed_at{};        // of the newest backup that the previous restore passed over; else 0
  bool resumed = false;           // an earlier attempt did the work, so rows and losses were not counted
  std::optional<Error> unmarked;  // why lost chunks may lack their mark; `fsck --repair` adds it
};
// Afterwards all servers must be restarted. If it fails, it can be called again. Errors: not_found (the store
// has no copy, or none of that time), access_denied (of another secret), not_empty (the new cluster has
// files), busy (the original cluster still writes to the store).
runtime::Task<Result<RestoreReport>> restore_metadata(RestoreParts parts);

struct FoundCopies {
  CopiesRecord all;
  MetadataCopy chosen;
  u32 damaged = 0;  // newer ones that were skipped
};
// Which copies the store has, and the newest one up to `until`. Errors: like those of restore_metadata().
runtime::Task<Result<FoundCopies>> find_copies(CopyStore objects, std::optional<meta::Hlc> until,
                                               bool checks_parts = false);

}  // namespace claudefs::node
