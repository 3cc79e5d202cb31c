// Takes the bytes that programs write, and has them committed: in time, in order, and again after a failure
// that passes.
#pragma once

#include "client/detail/delegation/delegations.h"
#include "client/detail/leases/write_leases.h"
#include "client/detail/session/stream_window.h"
#include "client/detail/write/committer.h"

namespace claudefs::client {

class WriteBack {
 public:
  WriteBack(Common common, ClusterSession& session, OpenFiles& files, LeaseCache& leases,
            const ShardLeaders& leaders, WriteLeases& write_leases, Delegations& held, Allowances& allowances)
      : common_(common),
        session_(session),
        files_(files),
        leases_(leases),
        write_leases_(write_leases),
        held_(held),
        quota_(session, leaders, allowances),
        committer_(common, session, files, leases, quota_, held) {}

  // Waits until `bytes` more may be buffered. Returns false if no quota is left to reserve: the write must go
  // through then.
  // If the lease is recalled during a long wait for quota, it releases `use` and returns false.
  Task<Result<bool>> make_room(FilePtr file, u64 bytes, LeaseCache::Use* use = nullptr);
  void buffer(const FilePtr& file, u64 offset, Buffer data, bool append);
  // The two halves of buffer(). The first starts no work.
  void add_to_buffer(OpenFile& file, u64 offset, Buffer data, bool append, Record lent = {});
  void schedule(const FilePtr& file);
  bool has_no_quota(const OpenFile& file) { return quota_.is_enough(file, meta::kFileSizeMax / 2); }
  struct Write {
    HandleId handle;
    std::vector<DirtySet::Piece> pieces = {};  // an append has one
    bool append = false;
    bool is_cached = false;  // see OpenFile::dropping_pages
    CallId call = {};
  };
  // Commits it alone before it returns. For files that several clients write, and where no quota is left to
  // reserve: there the shard decides.
  Task<Result<void>> write_through(Write write);

  // Commits all that the file has buffered. Tries again after errors that may pass, for options.patience.
  Task<Result<void>> flush(FilePtr file) { return flush(std::move(file), FlushMode::everything); }
  Task<Result<void>> flush(FilePtr file, FlushMode mode);
  // Takes the file's write_back.lock for a change that the shard executes. That recalls the range lease, so
  // its bytes are committed first: the recall would wait for this lock.
  struct ChangeLock {
    RangeBlock block;
    runtime::Mutex::Guard guard;
  };
  Task<Result<ChangeLock>> lock_for_change(FilePtr file);
  // As flush(), with that lock held.
  Task<Result<void>> flush_locked(FilePtr file) {
    return flush_locked(std::move(file), FlushMode::everything);
  }
  // For a close: begins to commit the file at its place in the order of changes (StepQueue), or has done so.
  // Returns false if the caller must wait for a flush.
  bool flush_behind(const FilePtr& file);
  // Commits the changes of attributes that wait. Call it before any operation that the servers judge by the
  // attributes.
  Task<Result<void>> flush_attributes(InodeId inode);
  // A sticky directory goes by the owner of a file. If `refusal` may be due to a change of owner that still
  // waits here, this commits it and returns true: then ask again.
  Task<bool> flush_owners(Errc refusal);
  void flush_soon(FilePtr file);
  Task<void> release_quota(FilePtr file) { return quota_.release(std::move(file)); }

 private:
  Task<void> release_when_recalled(InodeId inode, std::weak_ptr<LeaseCache::Use> use);
  auto turn_of(OpenFile& file) {
    if (file.write_back.running) held_.hurry();
    return file.write_back.lock.lock();
  }
  Task<Result<void>> flush_locked(FilePtr file, FlushMode mode);
  Task<Result<void>> flush_once(FilePtr file, FlushMode mode);
  void flush_now(FilePtr file);
  Task<void> run_now(FilePtr file);
  Task<void> run_behind(FilePtr file, runtime::Mutex::Guard lock);
  Task<void> run_later(FilePtr file);
  Task<Result<void>> wait_for_room(FilePtr file, u64 bytes);

  Common common_;
  ClusterSession& session_;
  OpenFiles& files_;
  LeaseCache& leases_;
  WriteLeases& write_leases_;
  Delegations& held_;
  runtime::Instant behind_again_{};  // closes wait until then, because content could not be stored
  StreamWindow window_{session_, std::chrono::milliseconds(100)};
  QuotaReserve quota_;
  Committer committer_;
};

}  // namespace claudefs::client
