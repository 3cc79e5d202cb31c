// Makes one tree equal to another: docs/migration.md.
//
// Listings are streamed and names looked up on the other side, so memory does not grow with the number of
// files, except for hard links that are not all seen yet. The only state is in the destination: a file is
// complete when it has the source's size and mtime, which it gets last.
#pragma once

#include <functional>

#include "migrate/endpoint.h"
#include "migrate/filter.h"

namespace claudefs::migrate {

struct Side {
  Endpoint* endpoint = nullptr;
  std::string path;  // of a source: with a trailing slash its content, else the directory or file itself
};

struct SyncOptions {
  Filter filter;
  bool dry_run = false;
  bool delete_extra = false;
  bool delete_before = false;  // with `delete_extra`: also before the copy, to free space for it
  bool checksum = false;       // compare content, even if size and mtime are equal
  bool verify = false;         // change nothing, compare content, and take each difference as a failure
  bool xattrs = true;          // ACLs too
  bool estimate = false;       // count the source in parallel, for Counts::expected_*
  u64 bytes_per_second = 0;    // 0: no limit
  unsigned jobs = 64;          // files at a time
  unsigned shard = 0, shards = 1;
  u64 checkpoint_bytes = 64_MiB;  // files above this size resume in the middle
};

enum class Action : u8 { create, replace, update, link, remove };
std::string_view name_of(Action action);

struct Counts {
  u64 entries = 0, bytes = 0;  // of the source, as far as they are dealt with
  u64 created = 0, replaced = 0, updated = 0, linked = 0, deleted = 0, unchanged = 0;
  u64 vanished = 0, failed = 0;
  u64 copied_bytes = 0, resumed_bytes = 0;
  u64 expected_entries = 0, expected_bytes = 0;
  bool expected_all = false;
  bool deletion_skipped = false;               // or ended early, because of failures
  u64 owners_not_kept = 0;                     // that needs root
  u64 state_not_copied = 0;                    // entries that ClaudeFS keeps for itself
  std::map<std::string, u64> xattrs_not_kept;  // by name; some dozen at most
};

// Shared with the caller while sync() runs.
struct Progress {
  Counts counts;
  std::function<void(Action, const std::string& path)> on_change;         // may be empty
  std::function<void(const std::string& path, const Error&)> on_failure;  // may be empty
  std::optional<Error> abort;                                             // set it to end the run early
};

// Failures of single entries go to `progress`. An error means that the run is incomplete. On success all
// changes are durable.
Task<Result<void>> sync(runtime::Env& env, Side source, Side destination, SyncOptions options,
                        Progress& progress);

}  // namespace claudefs::migrate
