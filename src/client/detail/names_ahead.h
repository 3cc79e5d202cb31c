// Lists a directory in which programs look up one name after the other, so that the next lookups need no
// question: docs/architecture/client.md#names-ahead.
#pragma once

#include "client/detail/open_files.h"

namespace claudefs::client {

class NamesAhead {
 public:
  NamesAhead(Common common, ClusterSession& session, LeaseCache& leases, OpenFiles& files)
      : common_(common), session_(session), leases_(leases), files_(files) {}

  // A shard has told `caller` whether a name is in the directory.
  void looked_up(InodeId directory, const Caller& caller);

 private:
  Task<void> list(InodeId directory, Caller caller);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  OpenFiles& files_;
};

}  // namespace claudefs::client
