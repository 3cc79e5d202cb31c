// The parts of a FileSystem, in the order in which they are made: each uses only parts above it.
#pragma once

#include "client/detail/delegation/delegations.h"
#include "client/detail/files/file_locks.h"
#include "client/detail/files/open_files.h"
#include "client/detail/files/purge_guard.h"
#include "client/detail/leases/lease_session.h"
#include "client/detail/leases/pending_queries.h"
#include "client/detail/leases/range_leases.h"
#include "client/detail/leases/recalls.h"
#include "client/detail/loans/lender.h"
#include "client/detail/names/listing_cache.h"
#include "client/detail/names/names.h"
#include "client/detail/names/open_directories.h"
#include "client/detail/prefetch/prefetcher.h"
#include "client/detail/read/reader.h"
#include "client/detail/recovery/recovery.h"
#include "client/detail/replay/replayer.h"
#include "client/detail/snapshots/views.h"
#include "client/detail/write/chunk_store.h"
#include "qos/gate.h"

namespace claudefs::client {

class State {
 public:
  State(FileSystem::Parts parts, Options options);
  ~State() { lender.abandon(); }
  void note_name(OpenFile& file) const {
    if (auto name = names.last_link_of(file.id())) file.name = std::move(name);
  }

  HandleId open_handle(const Inode& inode, OpenFlags flags);  // a repeated call gets its earlier one
  void pin_snapshot_id(InodeId id);
  void note_removed(const Inode& directory);
  // From the first call until the second has ended, the external cache's changes are kept for recovery.
  FilePtr distrust_pages(FilePtr file);
  Task<void> drop_stale_pages(FilePtr file);
  void start_background_work();

  Task<Result<void>> flush_files();  // returns the first error

  runtime::Env& env;
  net::Client* rpc;
  Options options;
  runtime::Event stopping;
  Recorder recorder{this, options.records};  // the two exceptions: all parts call them, and they use all
  Lender lender;
  InheritedLeases inherited{env.executor()};
  AttachedCache cache;
  CacheAccess caching{*this};
  Common common;
  LeaseClock lease_clock;
  PendingQueries queries{lease_clock};
  ShardLeaders leaders;
  Fragments fragments;
  LeaseCache leases;
  ClusterSession session;
  Allowances allowances;
  ScanDetector scans{env};
  Delegations held;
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
  RangeLeases range_leases{session, leases, leaders, write_leases};
  Reader reader;
  qos::Gate gate;
  Prefetcher prefetch;
  WriteBack write_back;
  LeaseSlices slices{common, session, leases, held, files};
  LockWaiters lock_waiters;
  LockHost* lock_host = nullptr;
  LeaseSession lease_session;
  Recalls recalls;
  Replayer replayer;
  Recovery recovery{*this, env.executor()};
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
  void volume_ended();
  void drop_leases();
  void lose(const std::vector<InodeId>& inodes);
};

// Reads up to the end of the file as this client knows it now (verbs/read.cpp).
Task<Result<ReadResult>> read_known(State& state, FilePtr file, u64 offset, u64 length);

}  // namespace claudefs::client
