// A bounded cache of whole plain files on the client's disk. A copy never changes once it has its name.
#pragma once

#include <deque>
#include <set>

#include "access/fuse/passthrough.h"
#include "client/file_system.h"
#include "runtime/scope.h"

namespace claudefs::access::fuse::detail {

using runtime::Task;

class FileCache {
 public:
  FileCache(runtime::Env& env, client::FileSystem& fs, PassthroughOptions options)
      : env_(env), fs_(fs), options_(options), changed_(env.executor()), scope_(env.executor()) {}

  void start() { scope_.spawn(load_when_free()); }
  // Abandons the copies in progress, which hold handles. Returns false on a timeout.
  Task<bool> pause(runtime::Instant deadline);
  void resume() { paused_ = false; }

  CopyKey key_of(const client::Inode& inode);
  // Returns a backing ID, and pins the copy until close(). On a miss, returns 0 and starts a copy.
  Task<u32> open(CopyKey key, InodeId inode, client::Caller caller);
  void close(const CopyKey& key, u32 backing);
  void pin(const CopyKey& key) { ++pins_[key]; }
  void discard_versions(u64 file);
  PassthroughStats& stats() { return stats_; }

 private:
  struct Entry {
    u64 checksum = 0;
    std::optional<u64> stamp;  // empty until it is verified
    runtime::Instant verified_at{};
    bool complete = false;
    bool busy = false;      // a task copies, verifies or removes it; only that task may erase the entry
    bool obsolete = false;  // remove it as soon as it is idle
  };
  struct Job {
    CopyKey key;
    InodeId inode{};
    client::Caller caller;
  };

  Task<void> load_when_free();
  Task<Result<void>> load();
  std::string name_of(const CopyKey& key) const;
  bool is_usable(const CopyKey& key) const;
  Task<void> verify(CopyKey key);
  Task<Result<void>> check_content(CopyKey key);
  Task<Result<u64>> read_stamp(CopyKey key);
  void discard_damaged(const CopyKey& key, const Error& error);
  void remove_if_obsolete(const CopyKey& key);
  Task<void> remove(CopyKey key);
  Task<bool> evict_down_to(u64 max_bytes);
  Entry& add_entry(const CopyKey& key);

  // file_copy.cpp
  void queue_copy(Job job);
  Task<void> run_copies();
  Task<void> start_over();
  Task<Result<void>> copy(Job job);
  Task<Result<bool>> make_space(u64 bytes);
  // Returns false if the source has changed or cannot be read. Errors are those of the local disk.
  Task<Result<bool>> write_copy(Job job, client::HandleId source, std::string path);

  static constexpr u64 kPieceBytes = 1_MiB;
  static u64 space_for(const CopyKey& key) { return (key.size + 4095) / 4096 * 4096; }

  runtime::Env& env_;
  client::FileSystem& fs_;
  const PassthroughOptions options_;
  std::string directory_;  // ends in a slash
  std::map<CopyKey, Entry> entries_;
  std::map<CopyKey, u64> pins_;
  std::deque<Job> jobs_;
  std::set<CopyKey> queued_;  // also while its job runs
  unsigned copiers_ = 0, verifiers_ = 0;
  bool paused_ = false;
  runtime::Instant retry_at_{};  // after an error of the disk
  PassthroughStats stats_;
  runtime::Condition changed_;
  runtime::Scope scope_;  // last, because its tasks use the rest
};

}  // namespace claudefs::access::fuse::detail
