// Lists a directory in which programs look up one name after the other, so that the next lookups need no
// question: docs/architecture/client.md#statahead.
#pragma once

#include "client/detail/files/open_files.h"
#include "client/detail/names/fragments.h"
#include "client/detail/prefetch/files_ahead.h"
#include "client/detail/prefetch/lookup_locality.h"

namespace claudefs::client {

class NamesAhead {
 public:
  NamesAhead(Common common, ClusterSession& session, LeaseCache& leases, OpenFiles& files,
             const Fragments& fragments, FilesAhead& files_ahead)
      : common_(common),
        session_(session),
        leases_(leases),
        files_(files),
        fragments_(fragments),
        files_ahead_(files_ahead),
        paging_(common.env.executor()) {}

  // A shard has told `caller` whether a name is in `place`: the directory, or one of its fragments.
  void looked_up(InodeId directory, InodeId place, bool found, const Caller& caller);

 private:
  Task<void> list_at_once(meta::ReadDirectory read);
  Task<void> list_by_pages(meta::ReadDirectory read);
  // Returns the entries whose attributes another shard has.
  std::vector<InodeId> learn_page(u64 started, InodeId place, const meta::ReadDirectoryReply& page);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  OpenFiles& files_;
  const Fragments& fragments_;
  FilesAhead& files_ahead_;
  LookupLocality locality_;
  runtime::Mutex paging_;  // all fragments may be due at once, and programs must still get their answers
};

}  // namespace claudefs::client
