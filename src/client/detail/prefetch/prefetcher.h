// Fetches what the ScanDetector predicts into the ordinary caches: docs/architecture/client.md#prefetch.
// Errors are ignored, because an application that needs an inode requests it again.
#pragma once

#include <map>

#include "client/detail/delegation/delegations.h"
#include "client/detail/names/fragments.h"
#include "client/detail/names/listing_cache.h"
#include "client/detail/prefetch/scan_detector.h"
#include "client/detail/read/reader.h"

namespace claudefs::client {

class Prefetcher {
 public:
  Prefetcher(Common common, ScanDetector& scans, ClusterSession& session, LeaseCache& leases,
             OpenFiles& files, const Delegations& held, Reader& reader, ListingCache& listings,
             const Fragments& fragments)
      : common_(common),
        scans_(scans),
        session_(session),
        leases_(leases),
        files_(files),
        held_(held),
        reader_(reader),
        listings_(listings),
        fragments_(fragments),
        paging_(common.env.executor()) {}

  void on_first_read(const OpenFile& file);
  Task<void> on_xattr_read(InodeId inode);
  // True if it has requested the attributes, together with those of the next files.
  Task<bool> on_attribute_miss(InodeId inode);
  // Before the first page of a listing. Waits if that is being prefetched.
  Task<void> on_list(meta::ReadDirectory read);
  // A shard has told `caller` whether a name is in `place`: the directory, or one of its fragments.
  void on_lookup_miss(InodeId directory, InodeId place, bool found, const Caller& caller);

  // Fills the lease cache, without recalls.
  Task<void> get_attributes(std::vector<InodeId> inodes);

 private:
  static constexpr runtime::Duration kMaxWait = std::chrono::milliseconds(200);  // for a slow shard
  struct Batch {
    explicit Batch(runtime::Executor& executor) : done(executor) {}
    std::size_t left = 0;  // requests without a reply
    runtime::Event done;
  };
  void fetch_files_of(const meta::ReadDirectoryReply& page);
  bool fetch_known(InodeId file);
  void prefetch_cold(const OpenFile& file);
  Task<void> prefetch_from_store(InodeId file, u64 bytes);
  std::shared_ptr<Batch> fetch(const std::vector<InodeId>& inodes, u64 content_up_to);
  Task<void> fetch_from(ShardId shard, std::vector<InodeId> inodes, u64 content_up_to,
                        std::shared_ptr<Batch> batch);
  Task<void> fetch_with_recall(InodeId inode, std::shared_ptr<Batch> batch);

  // directories.cpp. These list for the same user as `like`, and with attributes if that has them.
  void start_listings(const meta::ReadDirectory& like);
  Task<void> list_all(std::vector<InodeId> directories, meta::ReadDirectory like);
  Task<void> list_one(meta::ReadDirectory read);

  // statahead.cpp
  Task<void> list_at_once(meta::ReadDirectory read);
  Task<void> list_by_pages(meta::ReadDirectory read);
  void count_new_names(InodeId place, const meta::ReadDirectoryReply& page);
  // Returns the entries whose attributes another shard has.
  std::vector<InodeId> learn_page(u64 started, InodeId place, const meta::ReadDirectoryReply& page);

  Common common_;
  ScanDetector& scans_;
  ClusterSession& session_;
  LeaseCache& leases_;
  OpenFiles& files_;
  const Delegations& held_;
  Reader& reader_;
  ListingCache& listings_;
  const Fragments& fragments_;
  std::map<InodeId, std::shared_ptr<runtime::Event>> listings_in_flight_;
  runtime::Mutex paging_;  // all fragments may be due at once, and applications must still get replies
};

}  // namespace claudefs::client
