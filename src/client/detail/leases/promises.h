// Files of which others were told that they stay as they are: the delegations of NFS. Whoever changes such a
// file, here or elsewhere, waits until that was taken back.
// docs/architecture/nfs.md#a-client-opens-a-file-again
#pragma once

#include <map>
#include <set>

#include "client/detail/leases/lease_cache.h"
#include "client/detail/session/session.h"

namespace claudefs::client {

class Promises {
 public:
  Promises(Common common, ClusterSession& session, const LeaseCache& leases, const ShardLeaders& leaders)
      : common_(common), session_(session), leases_(leases), leaders_(leaders) {}
  void set(FileSystem::TakeBack take_back);

  // False: no lease covers the file now, or somebody here is changing it.
  bool make(InodeId inode);
  void end(InodeId inode);
  bool has(InodeId inode) const {
    const auto at = made_.find(inode.shard());
    return at != made_.end() && at->second.contains(inode);
  }
  bool any() const { return !made_.empty(); }
  Task<void> take_back(InodeId inode);

  // While it lives, nothing is promised of the file.
  class [[nodiscard]] Change {
   public:
    Change() = default;
    Change(Promises& promises, InodeId inode) : promises_(&promises), inode_(inode) {
      ++promises_->changing_[inode_];
    }
    Change(Change&& other) noexcept
        : promises_(std::exchange(other.promises_, nullptr)), inode_(other.inode_) {}
    Change& operator=(Change&&) = delete;
    ~Change() {
      if (promises_ == nullptr) return;
      const auto at = promises_->changing_.find(inode_);
      if (--at->second == 0) promises_->changing_.erase(at);
    }

   private:
    Promises* promises_ = nullptr;
    InodeId inode_{};
  };
  // Before this client changes what is promised of the file. Content needs no Change: see
  // FileSystem::promise.
  Task<Change> change(InodeId inode);

 private:
  // Sees to it that the leases last, and takes back in time what they will not cover. Runs until the file
  // system stops.
  Task<void> watch();
  Task<void> use(InodeId inode);
  Task<void> take_back_all(ShardId shard);

  Common common_;
  ClusterSession& session_;
  const LeaseCache& leases_;
  const ShardLeaders& leaders_;
  FileSystem::TakeBack take_back_;
  bool watches_ = false;
  std::map<ShardId, std::set<InodeId>> made_;
  std::map<InodeId, u32> changing_;  // number of changes under way
  std::set<ShardId> asked_;          // shards that are being used, so that they prolong their leases
  std::set<ShardId> ending_;         // shards of which all is being taken back
};

// The same as Promises::change() for what a name leads to. It may lead elsewhere when the change is made, so
// take back what was promised of the inode that the answer names, too.
Task<Promises::Change> change_what_is_named(FileSystem* files, Promises* promises, InodeId parent,
                                            std::string name, Caller caller);

}  // namespace claudefs::client
