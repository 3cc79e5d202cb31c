// The parts of a FileSystem, in the order in which they are made: each uses only parts above it.
#pragma once

#include "client/detail/chunk_store.h"
#include "client/detail/directories_ahead.h"
#include "client/detail/file_locks.h"
#include "client/detail/files_ahead.h"
#include "client/detail/held_inodes.h"
#include "client/detail/lease_session.h"
#include "client/detail/listing_cache.h"
#include "client/detail/names.h"
#include "client/detail/names_ahead.h"
#include "client/detail/open_directories.h"
#include "client/detail/open_files.h"
#include "client/detail/purge_guard.h"
#include "client/detail/reader.h"
#include "client/detail/recalls.h"
#include "client/detail/replay/replayer.h"
#include "client/detail/snapshots/views.h"
#include "qos/gate.h"

namespace claudefs::client {

class State {
 public:
  State(FileSystem::Parts parts, Options options);
  void note_name(OpenFile& file) const {
    if (auto name = names.last_link_of(file.id())) file.name = std::move(name);
  }

  Task<Result<void>> flush_files();  // returns the first error

  runtime::Env& env;
  Options options;
  runtime::Event stopping;
  Common common;
  LeaseClock lease_clock;
  ShardLeaders leaders;
  Fragments fragments;
  KernelTrust kernel;
  LeaseCache leases;
  ClusterSession session;
  Allowances allowances;
  HeldInodes held;
  Names names;
  ListingCache listings;
  ReadTimes read_times;
  OpenFiles files;
  OpenDirectories directories;
  SnapshotInodeIds snapshot_ids{[this] { return open_inodes(); }};
  SnapshotViews snapshots{session, snapshot_ids};
  PurgeGuard purge_guard;
  Promises promises;
  WriteLeases write_leases;
  Reader reader;
  FilesAhead ahead;
  NamesAhead names_ahead;
  DirectoriesAhead directories_ahead;
  WriteBack write_back;
  LeaseSession lease_session;
  Recalls recalls;
  Replayer replayer;
  qos::Gate gate;
  Lru<InodeId, std::shared_ptr<CaseIndex>> case_indexes{4'000'000};  // the cost is CaseIndex::max_names()
  std::optional<FileSystemUsage> known_usage;
  runtime::Instant usage_at{};
  std::map<SessionId, runtime::Instant> met_in_reclaims;  // whose locks were in the way, since when
  runtime::Scope scope;                                   // last, because the tasks on it use the rest

 private:
  Task<Result<net::Reply>> on_write_through(net::Request request);
  std::vector<InodeId> open_inodes() const;
  void session_ended(SessionId expired);
  void start_replay(SessionId expired);
  void report_conflict(InodeId inode, const Error& error);
  void report_lost_locks(InodeId file);
  Task<void> drop_stale_pages(InodeId inode);
  void volume_ended();
  void drop_leases();
  void lose(const std::vector<InodeId>& inodes);
};

}  // namespace claudefs::client
