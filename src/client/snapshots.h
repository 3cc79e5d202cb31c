// Administration of snapshots and clones: docs/snapshots.md.
#pragma once

#include <set>

#include "client/file_system.h"

namespace claudefs::client {

// What is being done, and how far it is. A total of 0 is unknown.
using SnapshotProgress = std::function<void(std::string_view what, u64 done, u64 total)>;

struct SnapshotSpace {
  std::map<meta::SnapshotRange, u64> bytes;
  // File content that goes if just `deleted` of the snapshots `all` do, before compression and deduplication.
  u64 freed_by(const std::set<meta::SnapshotId>& deleted, const std::set<meta::SnapshotId>& all) const;
  std::map<meta::SnapshotId, u64> unique(const std::set<meta::SnapshotId>& all) const;  // each one alone
};

struct SnapshotChange {
  enum class Kind : u8 { created, changed, renamed, removed };
  std::string path;  // from the volume's root, without a leading slash
  Kind kind = Kind::changed;
  FileType type = FileType::none;
  std::string old_path;  // if renamed
  auto operator<=>(const SnapshotChange&) const = default;
};
const char* name_of(SnapshotChange::Kind kind);

struct SnapshotRestored {
  meta::Snapshot replaced;  // has the state before the restore
  u64 restored = 0, removed = 0, unchanged = 0;
  u64 failed = 0;
  std::vector<std::string> failures;  // the first of them: path and cause
  u64 made_directories = 0;
};

// Works on the volume of `files`, and must outlive its calls.
struct SnapshotAdmin {
  // Returns when the snapshot is ready. An empty name is made from the time; an empty path is the volume.
  runtime::Task<Result<meta::Snapshot>> create(std::string name, std::string path = {},
                                               bool temporary = false) const;
  runtime::Task<Result<meta::Snapshot>> find(std::string name) const;
  runtime::Task<Result<std::vector<meta::Snapshot>>> list() const;
  runtime::Task<Result<void>> remove(std::vector<meta::SnapshotId> ids) const;
  runtime::Task<Result<meta::Snapshot>> hold(std::string name, bool held) const;
  runtime::Task<Result<SnapshotSpace>> measure() const;
  // With an empty `snapshot`, of the present state.
  runtime::Task<Result<meta::Volume>> clone(std::string snapshot, std::string name) const;
  runtime::Task<Result<void>> wait_until_flattened(VolumeId clone) const;
  // The changes at and below `path`, sorted. With an empty `to`, up to the present.
  runtime::Task<Result<std::vector<SnapshotChange>>> diff(std::string from, std::string to,
                                                          std::string path = {}) const;
  // Makes `path` as it was. What others change meanwhile is left alone, and counts as a failure.
  runtime::Task<Result<SnapshotRestored>> restore(std::string snapshot, std::string path) const;
  // Changes nothing. Fails if a limit or a protected file would keep restore() of the whole snapshot from
  // being complete.
  runtime::Task<Result<void>> check_restore(std::string snapshot) const;

  runtime::Env& env;
  cluster::Router& router;
  FileSystem& files;
  SnapshotProgress progress = [](std::string_view, u64, u64) {};
};

// Removes redundant slashes. Errors: invalid_argument, for "." and "..".
Result<std::string> normalize_volume_path(std::string_view path);

}  // namespace claudefs::client
