// Keeps the shards from purging files that are open here. The leader of a file's shard must know that the
// file is open, or it purges the file after the last unlink. It knows by our lease, which it recalls before
// that unlink, or by a HoldOpen.
#pragma once

#include <map>
#include <vector>

#include "client/detail/files/open_files.h"
#include "client/detail/names/names.h"

namespace claudefs::client {

class PurgeGuard {
 public:
  PurgeGuard(Common common, ClusterSession& session, OpenFiles& files, LeaseCache& leases)
      : common_(common), session_(session), files_(files), leases_(leases) {}
  // Sends a HoldOpen if no lease tells the leader. Await it after an open and before the answer to a recall.
  Task<void> tell(InodeId inode);
  void tell_all();
  Task<void> tell_all_now_and_then();
  // For the unlink of a name: our session if the file behind it is open here, else 0.
  Task<SessionId> holder_of(Names* names, InodeId parent, std::string name);

 private:
  Task<void> hold_open(ShardId shard, std::vector<InodeId> inodes);

  Common common_;
  ClusterSession& session_;
  OpenFiles& files_;
  LeaseCache& leases_;
};

}  // namespace claudefs::client
