// The files that programs have open, and their attributes as this client shows them.
#pragma once

#include <map>

#include "base/lru.h"
#include "client/detail/files/open_file.h"
#include "client/detail/files/read_times.h"
#include "client/detail/leases/seen_versions.h"

namespace claudefs::client {

class Delegations;

class OpenFiles {
 public:
  OpenFiles(Common common, ClusterSession& session, LeaseCache& leases, const ShardLeaders& leaders,
            Delegations& held, ReadTimes& read_times);

  FilePtr find(InodeId inode) const;  // null: not open
  const std::map<InodeId, FilePtr>& all() const { return files_; }
  std::vector<meta::RangeLease> range_leases_in(ShardId shard) const;
  HandleId add_handle(const Inode& inode, OpenFlags flags);
  std::optional<u32> writer_of(HandleId handle) const {
    const auto found = handles_.find(handle);
    return found == handles_.end() ? std::nullopt : found->second.writer;
  }
  HandleId next_handle() { return HandleId{++last_handle_}; }
  u64 last_handle() const { return last_handle_; }
  // Of another process, which has handed over.
  Handle& adopt_handle(HandleId handle, const Inode& inode, OpenFlags flags);
  void continue_handles(u64 last) { last_handle_ = std::max(last_handle_, last); }
  Result<Handle*> find_handle(HandleId handle);
  // For content. Fails for a handle whose locks were lost with their session.
  Result<Handle*> find_usable_handle(HandleId handle);
  // Fails if the handle has lost its locks, or if its earlier writes conflicted. An unknown one passes.
  Result<void> check_may_change(HandleId handle) const;
  auto may_change(HandleId handle) const {
    return std::bind_front(&OpenFiles::check_may_change, this, handle);
  }
  Result<FilePtr> file_of(HandleId handle);
  std::map<HandleId, Handle>& handles() { return handles_; }
  const std::map<HandleId, Handle>& handles() const { return handles_; }
  void remove_handle(HandleId handle);
  void note_lock(OpenFile& file);  // before a handle takes a lock or a share mode
  void drop_if_idle(const FilePtr& file);
  // All extents of a file that may be opened soon.
  void keep_extents(const Inode& inode, std::vector<meta::Extent> extents);
  // What is known of the extents of a file that is not open, at this data version. Null: nothing.
  const ExtentCache* closed_extents(const Inode& inode) const;
  // Returns each failure once per handle. As in Linux, a writer or an fsync also gets one from before its
  // open if nobody has been told of it.
  Result<void> take_failure(HandleId handle, bool is_fsync = false);
  // The result of a close is often unseen, as at an exit or exec. So the file's next fsync fails too.
  void keep_for_fsync(InodeId inode, const Error& failure) { closed_failures_.put(inode, failure, 1); }
  void forget_failure(InodeId inode) { closed_failures_.erase(inode); }  // the file was truncated to zero
  void drop_what_is_not_committed();  // it is lost with the session or the volume
  // Instead of that: moves what the files have buffered under the expired session to `pending`.
  void take_buffers(SessionId expired, Pending& pending);
  // The file is not as programs were told. Its handles report `error`, and what is cached of it is dropped.
  void fail_file(OpenFile& file, const Error& error);

  bool divert_stale_pages(OpenFile& file, u64 offset, const Buffer& pages);  // false: they are current
  void add_failure(OpenFile& file, const Error& error, bool is_loss = true);
  void drop_flushing(OpenFile& file);

  // Takes an inode from the answer to a question asked at `started`. Returns it as this client shows it, or a
  // newer one.
  Inode learn(u64 started, const Inode& inode);
  void learn_listed(u64 started, const meta::ReadDirectoryReply& page);
  Inode present(const Inode& inode);  // the same without a lease
  Inode visible(const OpenFile& file) const;
  static constexpr i64 kRecentSeconds = 2;  // a file with such an mtime counts as being written
  // True if it is open for writing here, or another client has just changed its content.
  bool is_being_written(const Inode& inode) const;
  // `inode` is the answer to a change of content by this client, `before` the data version known until then.
  void note_own_change(Inode inode, u64 before);
  void note_nlink(InodeId inode, u32 nlink, bool in_trash = false);
  // True if `flushing` belongs to this session and not to one that has ended.
  bool owns_flushing(const OpenFile& file) const;
  bool shows_flushing(const OpenFile& file) const {
    return owns_flushing(file) && !file.write_back.is_one_write;
  }
  SeenVersions& seen() { return seen_; }

  void recount(OpenFile& file);  // call it when its buffered bytes have changed
  u64 dirty_bytes() const { return dirty_bytes_; }
  runtime::Condition& room() { return room_; }  // notified when that has fallen or a write-back has ended

 private:
  void forget_session();
  void keep_closed(InodeId inode, ExtentCache extents);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  const ShardLeaders& leaders_;
  Delegations& held_;
  ReadTimes& read_times_;
  SeenVersions seen_;
  std::map<InodeId, FilePtr> files_;
  // Of files that were closed. Who reads what it has just written, or opens a file for each piece, need not
  // ask.
  Lru<InodeId, ExtentCache> closed_extents_{16_MiB};
  Lru<InodeId, Error> closed_failures_{65'536};
  std::map<HandleId, Handle> handles_;
  u64 last_handle_ = 0;
  u64 dirty_bytes_ = 0;
  runtime::Condition room_;
};

}  // namespace claudefs::client
