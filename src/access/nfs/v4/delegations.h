// Delegations: files that clients open and read by themselves, until they are asked to give that back.
// docs/architecture/nfs.md#a-client-opens-a-file-again
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "access/nfs/detail/open_files.h"
#include "access/nfs/exports.h"
#include "access/nfs/v4/all_opens.h"
#include "access/nfs/v4/types.h"
#include "runtime/sync.h"

namespace claudefs::access::nfs::v4 {

struct Client;

struct Delegation {
  Delegation(runtime::Executor& executor, detail::OpenFiles::Use use_)
      : use(std::move(use_)), over(executor) {}
  Stateid id;
  std::shared_ptr<Client> client;
  SharePtr share;
  InodeId inode{};
  Buffer handle;               // by which the client knows the file
  detail::OpenFiles::Use use;  // so the client library keeps its lease
  runtime::Event over;         // the client has given it back, or lost it
  bool told = false;           // the client hears of it with the next answer
  bool recalled = false;
  bool revoked = false;  // the client has lost it, and has not said that it knows
  AllOpens::File file() const { return {share->files, inode}; }
};
using DelegationPtr = std::shared_ptr<Delegation>;

class Delegations {
 public:
  // Errors: bad_stateid, old_stateid, delegation_revoked.
  struct Found {
    Status status = Status::ok;
    DelegationPtr delegation;
  };
  Found find(u64 client, const Stateid& id) const;
  DelegationPtr find(u64 client, const AllOpens::File& file) const;
  std::vector<DelegationPtr> of(const AllOpens::File& file) const;
  std::vector<DelegationPtr> all() const;  // but for revoked ones
  bool has_room_for(u64 client) const;
  bool has_any(u64 client) const { return of_client_.contains(client); }
  bool has_revoked(u64 client) const;

  void add(const DelegationPtr& made);
  void end(const DelegationPtr& given);
  void revoke_all(u64 client);  // only for Clients::revoke_delegations
  void end_all(u64 client);
  std::size_t size() const { return by_file_.size(); }

 private:
  using Id = std::array<std::byte, 12>;
  struct Count {
    u32 all = 0, revoked = 0;
  };
  void leave_file(const DelegationPtr& given);
  std::vector<DelegationPtr> of(u64 client) const;

  std::map<std::pair<u64, Id>, DelegationPtr> by_id_;
  std::map<std::pair<AllOpens::File, u64>, DelegationPtr> by_file_;  // but for revoked ones
  std::map<u64, Count> of_client_;
};

}  // namespace claudefs::access::nfs::v4
