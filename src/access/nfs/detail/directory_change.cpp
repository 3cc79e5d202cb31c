#include "access/nfs/detail/directory_change.h"

namespace claudefs::access::nfs::detail {

DirectoryChange::DirectoryChange(Running& running, client::FileSystem& files, InodeId directory)
    : running_(running),
      files_(files),
      directory_(directory),
      count_(running.try_emplace({&files, directory}).first) {
  ++count_->second.running;
  ++count_->second.begun;
}

DirectoryChange::~DirectoryChange() {
  if (--count_->second.running == 0) running_.erase(count_);
}

// Counts the recalls of all inodes, which errs on the safe side.
u64 DirectoryChange::leases_lost() const {
  const client::LeaseStats stats = files_.lease_stats();
  return stats.recalls + stats.sessions_lost;
}

// While the gateway holds a lease, another gateway or mount cannot change the directory without a recall.
runtime::Task<void> DirectoryChange::begin() {
  if (count_->second.begun != 1) co_return;
  leases_lost_ = leases_lost();
  Result<client::Inode> now = co_await files_.get_attributes(directory_).result();
  if (now && !is_split(*now) &&
      files_.caching().cover_attributes(directory_).remaining > runtime::Duration(0))
    before_ = std::move(*now);
}

runtime::Task<DirectoryChange::Outcome> DirectoryChange::finish() const {
  Outcome out;
  Result<client::Inode> now = co_await files_.get_attributes(directory_).result();
  if (!now) co_return out;
  out.after = std::move(*now);
  if (count_->second.begun == 1 && leases_lost() == leases_lost_) out.before = before_;
  co_return out;
}

}  // namespace claudefs::access::nfs::detail
