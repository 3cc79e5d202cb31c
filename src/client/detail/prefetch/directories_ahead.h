// Lists directories before a program that walks a tree comes to them:
// docs/architecture/client.md#directory-prefetch. The pages go into the ListingCache, which judges later
// whether they are still right.
#pragma once

#include <map>

#include "client/detail/names/listing_cache.h"
#include "client/detail/prefetch/files_ahead.h"

namespace claudefs::client {

class DirectoriesAhead {
 public:
  DirectoriesAhead(Common common, ClusterSession& session, LeaseCache& leases, OpenFiles& files,
                   ListingCache& listings, FilesAhead& files_ahead)
      : common_(common),
        session_(session),
        leases_(leases),
        files_(files),
        listings_(listings),
        files_ahead_(files_ahead) {}

  // A program begins a listing with this question. Waits a while if the page is on its way already.
  Task<void> begins_to_list(meta::ReadDirectory read);
  // The program has got these entries for `read`.
  void listed(HandleId listing, const meta::ReadDirectory& read, const std::vector<DirectoryEntry>& entries);

 private:
  void come_to(const meta::ReadDirectory& read);
  // These list for the same user as `like`, and with attributes if that has them.
  void start(const std::vector<InodeId>& directories, const meta::ReadDirectory& like);
  Task<void> list_all(std::vector<InodeId> directories, meta::ReadDirectory like);
  Task<void> list_one(meta::ReadDirectory read);

  Common common_;
  ClusterSession& session_;
  LeaseCache& leases_;
  OpenFiles& files_;
  ListingCache& listings_;
  FilesAhead& files_ahead_;
  ListedPages pages_;        // only their directories
  std::size_t window_ = 0;   // so many directories of a page may be listed before the program comes to them
  runtime::Instant last_{};  // when the program came to the last directory
  std::map<InodeId, std::shared_ptr<runtime::Event>> under_way_;
};

}  // namespace claudefs::client
