// What one client has open and locked.
#pragma once

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <tuple>

#include "access/nfs/detail/context.h"
#include "access/nfs/nlm/held_ranges.h"
#include "access/nfs/v4/all_opens.h"
#include "access/nfs/v4/shared_session.h"
#include "access/nfs/v4/types.h"

namespace claudefs::access::nfs::v4 {

// A file that a program has open.
struct Open {
  Stateid id;
  Buffer owner;
  SharePtr share;
  InodeId inode{};
  Mode mode;
  detail::OpenFiles::Use use;
  bool closed = false;
  // The handle from before an upgrade to writing. Closing it would release the locks taken through it.
  std::optional<detail::OpenFiles::Use> read_use = {};
  u64 number = 0, identity = 0;  // of its share reservation in the cluster
  bool reserved = false;         // the cluster may have one
  bool locked = false;           // the client has asked for a lock
  bool was_delegated = false;    // before it was reclaimed
  AllOpens::File file() const { return {share->files, inode}; }
};
// What one program has locked in it.
struct Locks {
  Stateid id;
  Buffer owner;
  std::shared_ptr<Open> open;
  u64 number = 0;  // stands for the owner in the cluster
  u64 identity = 0;
  nlm::HeldRanges held;
  std::optional<client::Lock> awaited;  // the client is notified when it is free
  runtime::Instant awaited_until{};
};

// Makes the cluster's share reservation equal to the open's mode. Returns false on a conflict.
runtime::Task<Result<bool>> update_reservation(std::shared_ptr<Open> open, bool reclaim = false);

class Opens {
 public:
  Opens(AllOpens& all, detail::DetachedLocks& detached) : all_(all), detached_(detached) {}
  bool empty() const { return opens_.empty(); }
  std::shared_ptr<Open> find(const Buffer& owner, const AllOpens::File& file) const;
  std::shared_ptr<Open> add(Open open);
  void change(Open& open, Mode to);
  std::shared_ptr<Locks> find_locks(const Buffer& owner, const std::shared_ptr<Open>& open) const;
  std::shared_ptr<Locks> add(Locks locks);
  // Errors: bad_stateid, old_stateid.
  struct Found {
    Status status = Status::ok;
    std::shared_ptr<Open> open;
    std::shared_ptr<Locks> locks;  // if the id is that of locks
  };
  Found find(const Stateid& id) const;
  // Nobody is kept out from this call on; the locks end while it is awaited.
  runtime::Task<void> close(std::shared_ptr<Open> open);
  runtime::Task<void> close_all(detail::LockFate fate);
  void free(std::shared_ptr<Locks> locks);
  bool has_any_in(const client::FileSystem& files) const {
    return std::ranges::any_of(opens_, [&](const auto& one) { return one.second->share->files == &files; });
  }
  bool excludes_others() const;  // by a lock or a share reservation
  // Data servers see no stateids, so they could not refuse the writes of a client that has lost its lock.
  bool forbids_layout(const AllOpens::File& file) const;
  // Without the state IDs of locks: only the main reactor knows whether a lock has ended with its session.
  const std::shared_ptr<ReadableStateids>& readable() const { return readable_; }

 private:
  using Id = std::array<std::byte, 12>;
  // The owners' names in the keys are those of the values.
  using OfOwner = std::tuple<AllOpens::File, std::string_view>;
  using Locker = std::tuple<const Open*, std::string_view>;
  std::vector<std::shared_ptr<Locks>> forget(std::shared_ptr<Open> open);
  runtime::Task<void> close_some(std::vector<std::shared_ptr<Open>> opens, detail::LockFate fate);

  AllOpens& all_;
  detail::DetachedLocks& detached_;
  std::map<Id, std::shared_ptr<Open>> opens_;
  std::map<OfOwner, std::shared_ptr<Open>> by_owner_;
  std::map<Id, std::shared_ptr<Locks>> locks_;
  std::map<Locker, std::shared_ptr<Locks>> lockers_;
  const std::shared_ptr<ReadableStateids> readable_ = std::make_shared<ReadableStateids>();
};

}  // namespace claudefs::access::nfs::v4
