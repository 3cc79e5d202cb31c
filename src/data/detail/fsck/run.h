// What the parts of one fsck run share.
#pragma once

#include <map>
#include <set>
#include <unordered_map>

#include "data/audit.h"
#include "data/detail/fsck/slice.h"
#include "data/detail/index/pages.h"
#include "data/detail/segments/nodes.h"
#include "data/fsck.h"
#include "meta/audit.h"

namespace claudefs::data {

struct FsckRun {
  runtime::Env& env;
  cluster::Router& router;
  Nodes nodes;
  FsckOptions options;
  std::function<void(const FsckProgress&)> progress;
  FsckReport report;
  std::set<SegmentId> lost;                    // there is content in them, and they lie nowhere
  std::map<SegmentId, SegmentRecord> damaged;  // at least a part of each cannot be read
  std::set<codec::ChunkHash> lost_chunks;      // unreadable, whatever segment they are in
  std::set<codec::ChunkHash> absent_chunks;    // of snapshots, which may have been deleted since

  u16 shards() const { return router.shard_count(); }
  void found(std::string kind, std::string text, bool repaired = false) {
    report.findings.push_back({std::move(kind), std::move(text), repaired});
  }
  // Returns a moment of every shard: each later command of shard i has a stamp above clock[i].
  using Stamps = std::vector<Hlc>;
  runtime::Task<Result<Stamps>> stamp();
  // Waits until all messages that were emitted up to these moments have been applied by their receivers.
  runtime::Task<Result<void>> drain(Stamps until);
  // Calls stamp(), then drain().
  runtime::Task<Result<void>> settle();
};

// True if the range is surely lost: its holders answer, and the segment has not moved since `record`.
runtime::Task<Result<bool>> is_unreadable(FsckRun& run, SegmentRecord record, u32 offset, u32 length);

// Every "volume/directory/file" that names one of these.
runtime::Task<Result<std::vector<std::string>>> find_paths(FsckRun* run, std::set<InodeId> files);

// The parts of a run. Each adds to run.report. Errors: a shard does not answer.
runtime::Task<Result<void>> check_references(FsckRun& run);
runtime::Task<Result<void>> check_segments(FsckRun& run);
runtime::Task<Result<void>> check_lost_files(FsckRun& run);  // after check_segments()
runtime::Task<Result<void>> check_backups(FsckRun* run);
runtime::Task<Result<void>> check_names(FsckRun& run);
runtime::Task<Result<void>> check_quota(FsckRun& run);
runtime::Task<Result<void>> check_pending(FsckRun& run);

}  // namespace claudefs::data
