#include "access/nfs/detail/open_files.h"

#include <utility>

#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::access::nfs::detail {

using runtime::Task;

constexpr runtime::Duration kIdle = std::chrono::seconds(5);
constexpr std::size_t kOpenMost = 8192;   // then what is idle closes at once
constexpr std::size_t kCloseAtOnce = 16;  // for each file that is opened then

Task<Result<OpenFiles::Use>> OpenFiles::get(client::FileSystem& files, InodeId inode, bool write) {
  const Key key{&files, inode, write};
  if (const auto at = open_.find(key); at != open_.end()) co_return Use(*this, at->second);
  if (open_.size() >= kOpenMost && !idle_.empty()) {
    std::vector<Entry*> oldest;
    for (Entry* entry : idle_) {
      if (oldest.size() == kCloseAtOnce) break;
      oldest.push_back(entry);
    }
    co_await close_some(std::move(oldest));
  }
  client::OpenFlags flags;
  flags.write = write;
  const client::Opened opened = co_await files.open_unaudited(inode, flags);
  if (const auto at = open_.find(key); at != open_.end()) {  // another call was quicker
    const Use use(*this, at->second);
    (void)co_await files.release(opened.handle).result();
    co_return Use(*this, at->second);
  }
  auto entry = std::make_shared<Entry>(Entry{key, opened.handle, files.lease_stats().sessions_lost});
  open_[key] = entry;
  rest(*entry);
  co_return Use(*this, std::move(entry));
}

Task<Result<OpenFiles::Use>> OpenFiles::get_for(const client::Caller& caller, client::FileSystem& files,
                                                InodeId inode, bool write) {
  return files.audits_opens() ? get_audited(caller, {&files, inode, write}) : get(files, inode, write);
}

Task<Result<OpenFiles::Use>> OpenFiles::get_audited(client::Caller caller, Key key) {
  Use use = co_await get(*key.files, key.inode, key.write);
  if (!use.entry_->audited_uids.contains(caller.uid))
    co_await key.files->audit_open(key.inode, caller, key.write);
  use.entry_->audited_uids.insert(caller.uid);
  co_return std::move(use);
}

Task<Result<void>> OpenFiles::sync(client::FileSystem& files, InodeId inode) {
  const auto at = open_.find(Key{&files, inode, true});
  if (at == open_.end()) co_return Result<void>();  // it was synced when it was closed
  co_return co_await sync(at->second).result();
}

Task<Result<void>> OpenFiles::sync(std::shared_ptr<Entry> entry) {
  const Use use(*this, entry);
  const Result<void> synced = co_await sync_write(*entry->key.files, entry->handle).result();
  const u64 sessions_lost = entry->key.files->lease_stats().sessions_lost;
  const bool with_session = std::exchange(entry->sessions_lost, sessions_lost) != sessions_lost;
  co_return with_session ? Result<void>() : synced;
}

// All clients share the handle, which reports a failure once. It may concern the unstable writes of any.
Task<Result<void>> OpenFiles::sync_write(client::FileSystem& files, client::HandleId handle) {
  const Result<void> synced = co_await files.fsync(handle).result();
  if (!synced && !CFS_MUTANT(nfs_loss_keeps_verifier)) ++losses_;
  co_return synced;
}

void OpenFiles::rest(Entry& entry) {
  entry.last_used = env_.now();
  entry.idle = idle_.insert(idle_.end(), &entry);
}

Task<void> OpenFiles::close_idle(bool all) {
  std::vector<Entry*> some;
  for (Entry* entry : idle_) {
    if (!all && env_.now() - entry->last_used < kIdle) break;
    some.push_back(entry);
  }
  co_await close_some(std::move(some));
}

Task<void> OpenFiles::close_some(std::vector<Entry*> some) {
  std::vector<Task<void>> closing;
  for (const Entry* entry : some) closing.push_back(close(open_.at(entry->key)));
  co_await runtime::join_all(env_.executor(), std::move(closing));
}

Task<void> OpenFiles::close(std::shared_ptr<Entry> entry) {
  if (entry->key.write) {
    const Result<void> synced = co_await sync(entry).result();
    if (!synced)
      log::error("nfs", "content that clients wrote could not be stored; they are told to write it again",
                 {log::kv("inode", entry->key.inode), log::kv("error", synced.error().to_string())});
  }
  const auto at = open_.find(entry->key);
  if (entry->users != 0 || at == open_.end() || at->second != entry) co_return;  // used again, or closed
  open_.erase(at);
  idle_.erase(entry->idle);
  (void)co_await entry->key.files->release(entry->handle).result();
}

}  // namespace claudefs::access::nfs::detail
