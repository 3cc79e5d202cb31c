// Gets range leases, under which this client buffers writes to a file that others write too:
// docs/architecture/range-leases.md.
#pragma once

#include "client/detail/leases/write_leases.h"

namespace claudefs::client {

class RangeLeases {
 public:
  RangeLeases(ClusterSession& session, LeaseCache& leases, ShardLeaders& leaders, WriteLeases& write_leases)
      : session_(session), leases_(leases), leaders_(leaders), write_leases_(write_leases) {}

  bool should_use(const OpenFile& file) const;
  // True if `range` may be buffered, and `file.attributes` has the current mode and flags. This holds only
  // until the caller suspends.
  bool covers(const OpenFile& file, meta::ByteRange range) const;
  // Returns covers(). After false the caller goes on as without range leases, and meets any error there.
  Task<bool> acquire(FilePtr file, meta::ByteRange range = {}, WritePattern pattern = {});

 private:
  Task<bool> request(FilePtr file, meta::AcquireRanges op);
  const ShardLeaders::Leader* trusted_leader(const OpenFile& file) const;

  ClusterSession& session_;
  LeaseCache& leases_;
  ShardLeaders& leaders_;
  WriteLeases& write_leases_;
};

}  // namespace claudefs::client
