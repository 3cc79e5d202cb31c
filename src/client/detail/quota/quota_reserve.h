// Has quota set aside for buffered bytes, so that none is refused later: docs/architecture/quotas.md.
#pragma once

#include <functional>

#include "client/detail/files/open_file.h"
#include "client/detail/quota/allowances.h"
#include "client/detail/session/session.h"

namespace claudefs::client {

class QuotaReserve {
 public:
  QuotaReserve(ClusterSession& session, const ShardLeaders& leaders, Allowances& allowances)
      : session_(session), leaders_(leaders), allowances_(allowances) {}
  // True if `bytes` more may be buffered now.
  bool is_enough(const OpenFile& file, u64 bytes);
  // Asks the shard to reserve `bytes` more. Returns false if the quota has no room for them. `commit_all`
  // commits what the file has buffered: bytes from before a limit must go first.
  using CommitAll = std::function<Task<Result<void>>()>;
  Task<Result<bool>> reserve(FilePtr file, u64 bytes, CommitAll commit_all);
  // Called when a commit of `bytes` was answered with `after`.
  void use(OpenFile& file, u64 bytes, const Inode& after);
  // True if no quota can refuse what the file has buffered, also when it is committed after the close.
  bool is_set_aside(const OpenFile& file) const;
  // Gives back the reserve of a file that has nothing to commit.
  Task<void> release(FilePtr file);

 private:
  Task<bool> set_aside(FilePtr file, u64 bytes);
  Task<void> give_back(FilePtr file);

  ClusterSession& session_;
  const ShardLeaders& leaders_;
  Allowances& allowances_;
};

}  // namespace claudefs::client
