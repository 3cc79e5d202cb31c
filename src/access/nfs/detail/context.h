// What the procedures of all versions need: the exports, the handles, and the files that are open.
#pragma once

#include "access/nfs/detail/address_use.h"
#include "access/nfs/detail/detached_locks.h"
#include "access/nfs/detail/directory_change.h"
#include "access/nfs/detail/file_handle.h"
#include "access/nfs/detail/open_files.h"
#include "access/nfs/detail/owner_names.h"
#include "access/nfs/exports.h"
#include "access/nfs/rpc.h"
#include "base/mutant.h"
#include "client/reads.h"
#include "meta/nfs_locks.h"

namespace claudefs::access::nfs::detail {

using runtime::Task;

// A file that a call is about, and who calls.
struct Target {
  SharePtr share;
  client::Inode inode;
  client::Caller caller;
  client::Proxy* proxy = nullptr;  // on a further reactor, which may use only reads()
  client::Reads reads() const { return proxy != nullptr ? client::Reads(*proxy) : *share->files; }
  client::FileSystem& files() const { return reads().files(); }
  bool is_top() const { return inode.id == share->root.id; }
};

struct Context {
  Context(runtime::Env& env_, Volumes& volumes_, std::string_view secret,
          const runtime::Kerberos* directory = nullptr)
      : env(env_),
        volumes(volumes_),
        exports(volumes),
        handles(secret),
        open(env_),
        started(env_.random().next()),
        addresses(env_, volumes),
        owners(env_, directory),
        detached(env_) {}
  runtime::Env& env;
  Volumes& volumes;
  Exports exports;
  HandleMaker handles;
  OpenFiles open;
  u64 started;  // random
  AddressUse addresses;
  OwnerNames owners;
  DetachedLocks detached;
  DirectoryChange::Running directory_changes;
  // NFSv3 I/O names no owner, so machines with an NLM share reservation on a file are exempt from the check.
  std::multiset<std::tuple<const client::FileSystem*, InodeId, std::string>> nlm_shares;
  u64 reclaims_refused = 0;
  std::function<Task<Result<client::Proxy*>>(client::FileSystem*)> proxy_of;  // only on a further reactor

  DirectoryChange change_of(const Target& directory) {
    return {directory_changes, directory.files(), directory.inode.id};
  }
  void note_refused_reclaim(const std::string& client, InodeId inode);
  // Errors: access_denied, if the export requires a reserved source port.
  Result<void> check_port(const Share& share, const Call& call) const;
  // Whether the cluster's share reservations allow this access to somebody who has none.
  Task<Result<bool>> shares_allow(const Target& target, u8 access) const;
  // The same for NFSv3. Errors: access_denied.
  Task<Result<void>> check_shares(const Target& target, const Call& call, u8 access) const;

  // Errors: wrong_cluster (nobody here made the handle), stale, access_denied; those of the cluster.
  Task<Result<Target>> find(Buffer handle, const Call& call) const;
  // The export through which the client came. Errors: the same, but for access_denied only if the export is
  // not for this client's machine.
  Result<SharePtr> share_of(const Buffer& handle, const Call& call) const;
  // Whether access is denied only because the client must say better who calls.
  bool is_too_weak(const Buffer& handle, const Call& call) const;
  Buffer handle_of(const Share& share, const client::Inode& inode) const {
    return handles.make({share.volume, share.root.id, inode.id, generation_of(inode),
                         client::Reads(*share.files).snapshot_inode(inode.id)});
  }
  // The client library answers many questions without asking a shard, which would judge the caller.
  Task<Result<void>> check(const Target& target, meta::Access want) const;
  // The same as a question. An ACL that cannot be read is an error, because clients would cache a refusal.
  Task<Result<bool>> may(const Target& target, meta::Access want) const;
  // For reading and writing: the owner could have opened the file before its mode was changed.
  Task<Result<void>> check_content(const Target& target, meta::Access want) const;
  // Looks at no rights. On a further reactor it fails with kNeedsMain unless a loan covers the read.
  Task<Result<client::ReadResult>> read_content(const Target& target, u64 offset, u64 length);
  // Errors: read_only
  Result<void> check_writable(const Target& target) const;
  // Changes when written content was lost that no client has committed.
  u64 write_verifier(const client::FileSystem& files) const {
    const u64 process = CFS_MUTANT(nfs_restart_keeps_verifier) ? 0 : started;
    return process + open.losses() + files.lease_stats().sessions_lost;
  }

 private:
  mutable runtime::Instant next_port_warning_{};
};

}  // namespace claudefs::access::nfs::detail
