// Gets the write lease of a file, under which changes of its content may be buffered.
#pragma once

#include "client/detail/files/open_files.h"
#include "client/detail/leases/lease_cache.h"
#include "client/detail/leases/promises.h"
#include "client/detail/leases/shared_files.h"

namespace claudefs::client {

class WriteLeases {
 public:
  WriteLeases(Common common, ClusterSession& session, OpenFiles& files, LeaseCache& leases, LeaseClock& clock,
              ShardLeaders& leaders, Promises& promises)
      : common_(common),
        session_(session),
        files_(files),
        leases_(leases),
        clock_(clock),
        leaders_(leaders),
        promises_(promises) {}
  // If the returned Use is not held, other clients write to the file too, and each change must be a commit of
  // its own.
  enum class IfShared : bool { do_without, acquire };
  Task<Result<LeaseCache::Use>> get(InodeId inode, IfShared if_shared = IfShared::do_without);
  // Another client has written to the file between two writes of this one.
  void written_elsewhere(InodeId inode) { shared_.note(inode, common_.env.now()); }
  bool is_shared(InodeId inode) const { return shared_.contains(inode, common_.env.now()); }

 private:
  Common common_;
  ClusterSession& session_;
  OpenFiles& files_;
  LeaseCache& leases_;
  LeaseClock& clock_;
  ShardLeaders& leaders_;
  Promises& promises_;
  SharedFiles shared_{std::chrono::seconds(2)};
};

}  // namespace claudefs::client
