// What a node and its worker processes exchange, and an index's files: docs/formats/index.md.
#pragma once

#include <fmt/format.h>

#include "meta/feed.h"
#include "search/query.h"

namespace claudefs::search {

struct Manifest {
  u64 generation = 0;
  u32 buckets = 0;
  u64 entries = 0;
  meta::FeedCursor cursor;
  meta::FeedCursor previous;  // the consumer's cursor, until it is advanced to `cursor`
  i64 as_of_ns = 0;
  static auto fields(auto& self) {
    return field_list(self.generation, self.buckets, self.entries, self.cursor, self.previous, self.as_of_ns);
  }
};

struct Update {
  Manifest next;  // the worker fills in the counts
  bool from_scratch = false;
  bool directories_changed = false;
  static auto fields(auto& self) {
    return field_list(self.next, self.from_scratch, self.directories_changed);
  }
};

struct Job {
  std::string index;  // the volume's directory
  Manifest manifest;
  std::optional<Update> update;  // else a query
  Query query;
  meta::Caller caller;
  std::string generation() const { return fmt::format("{}/{}", index, manifest.generation); }
  static auto fields(auto& self) {
    return field_list(self.index, self.manifest, self.update, self.query, self.caller);
  }
};

struct JobOutcome {
  Errc code = Errc::ok;
  std::string error;
  Manifest manifest;            // of an update
  std::vector<Column> columns;  // of a query
  static auto fields(auto& self) { return field_list(self.code, self.error, self.manifest, self.columns); }
};

// In a job's directory.
inline constexpr const char* kStagedNames = "/names.csv";
inline constexpr const char* kStagedInodes = "/inodes.csv";
inline constexpr const char* kResultRows = "/rows.json";

inline std::string bucket_file(const std::string& generation, u32 bucket) {
  return fmt::format("{}/entries/bucket={}/data.parquet", generation, bucket);
}

// Runs the job in a process of its own, which is killed if this frame is destroyed.
Task<Result<JobOutcome>> run_job(runtime::Env& env, std::string directory, Job job,
                                 runtime::Instant deadline);
Task<Result<void>> make_private_directory(runtime::Env& env, std::string path);
Task<void> remove_tree(runtime::Env& env, std::string path);
Task<Result<Manifest>> load_manifest(runtime::Env& env, std::string index);

// In the worker.
Result<Manifest> apply_update(const std::string& directory, const Job& job);
Result<std::vector<Column>> execute_query(const std::string& directory, const Job& job);

}  // namespace claudefs::search
