// Fetches what the ScanDetector predicts into the ordinary caches: docs/architecture/client.md#prefetch.
// Errors are ignored, because an application that needs an inode requests it again.
#pragma once

#include <map>

#include "client/detail/delegation/delegations.h"
#include "client/detail/names/listing_cache.h"
#include "client/detail/names/names.h"
#include "client/detail/prefetch/lookup_reads.h"
#include "client/detail/prefetch/scan_detector.h"
#include "client/detail/read/reader.h"
#include "qos/gate.h"

namespace claudefs::client {

class Prefetcher {
 public:
  Prefetcher(Common common, ScanDetector& scans, ClusterSession& session, LeaseCache& leases,
             OpenFiles& files, const Delegations& held, Reader& reader, ListingCache& listings,
             const Names& names, const qos::Gate& gate)
      : common_(common),
        scans_(scans),
        session_(session),
        leases_(leases),
        files_(files),
        held_(held),
        reader_(reader),
        listings_(listings),
        names_(names),
        fragments_(names.fragments()),
        gate_(gate),
        paging_(common.env.executor()) {}

  void on_first_read(const OpenFile& file);
  Task<void> on_xattr_read(InodeId inode);
  // True if it has requested the attributes, together with those of the next files.
  Task<bool> on_attribute_miss(InodeId inode);
  // Before the first page of a listing. Waits if that is being prefetched.
  Task<void> on_list(meta::ReadDirectory read);
  // Before a name is requested from the shard. Waits if a listing of its directory is under way, or pays now.
  Task<void> before_lookup_miss(InodeId directory, Caller caller);
  void on_lookup_hit(InodeId inode);
  // A lookup has found this inode. It should bring the extents of files up to the size that follows.
  void on_found(const Inode& inode);
  // For the lookups and first reads of other reactors, in their order. These start no work.
  void note_lookup(const Inode& inode) {
    if (is_small(inode)) lookup_reads_.note_lookup(inode.id);
  }
  void note_read(InodeId file) { lookup_reads_.note_read(file); }
  u64 lookup_extents_up_to() const { return lookup_reads_.reads_some() ? kSmallFile : 0; }
  // A shard has told `caller` whether a name is in `place`: the directory, or one of its fragments. Returns
  // true if that has started a listing.
  bool on_lookup_miss(InodeId directory, InodeId place, bool found, const Caller& caller);
  bool is_listing(InodeId directory) const { return statahead_in_flight_.contains(directory); }

  // Fills the lease cache, without recalls.
  Task<void> get_attributes(std::vector<InodeId> inodes);

 private:
  static constexpr runtime::Duration kMaxWait = std::chrono::milliseconds(200);  // for a slow shard
  static constexpr u64 kSmallFile =
      256_KiB;  // so that a full window is as large as the readahead of one file
  // While earlier prefetches are used, a directory of up to this size is fetched at its first miss.
  static constexpr std::size_t kMaxEarlyEntries = 256;
  static bool is_small(const Inode& inode) {
    return inode.type == FileType::regular && inode.size != 0 && inode.size <= kSmallFile;
  }
  enum class Fetch : u8 { attributes, extents, content };  // each includes those before it
  using InFlight = std::map<InodeId, std::shared_ptr<runtime::Event>>;
  struct Batch {
    explicit Batch(runtime::Executor& executor) : done(executor) {}
    std::size_t left = 0;  // requests without a reply
    runtime::Event done;
  };
  void fetch_files_of(const meta::ReadDirectoryReply& page);
  bool fetch_known(InodeId file);
  void prefetch_cold(const OpenFile& file);
  Task<void> prefetch_from_store(InodeId file, u64 bytes);
  std::shared_ptr<Batch> fetch(const std::vector<InodeId>& inodes, Fetch what);
  Task<void> fetch_from(ShardId shard, std::vector<InodeId> inodes, Fetch what, std::shared_ptr<Batch> batch);
  Task<void> fetch_with_recall(InodeId inode, std::shared_ptr<Batch> batch);

  // directories.cpp. These list for the same user as `like`, and with attributes if that has them.
  void start_listings(const meta::ReadDirectory& like);
  Task<void> list_all(std::vector<InodeId> directories, meta::ReadDirectory like);
  Task<void> list_one(meta::ReadDirectory read);
  Task<void> wait_for(const InFlight* listings, InodeId directory);

  // statahead.cpp
  u64 entries_per_request() const;  // of a listing, that take as long as one round trip
  meta::ReadDirectory statahead_request(InodeId directory, InodeId place, const Caller& caller) const;
  Task<void> list_at_once(meta::ReadDirectory read);
  Task<void> list_by_pages(meta::ReadDirectory read);
  void count_new_names(InodeId place, const meta::ReadDirectoryReply& page);
  // Returns the entries whose attributes another shard has.
  std::vector<InodeId> learn_page(u64 started, InodeId place, const meta::ReadDirectoryReply& page);

  // siblings.cpp
  struct SiblingReads {    // of the small files in one directory or fragment
    u64 misses = 0;        // first reads that no prefetch covered
    u64 checked_at = 0;    // `misses` when a fetch was last due
    u64 not_before = 0;    // `misses`; a check visits the whole directory
    u64 chunk_credit = 0;  // bytes
    ReadPace extent_pace, chunk_pace;
  };
  std::optional<InodeId> place_of(InodeId file);
  AheadBudget sibling_chunk_budget() const;
  void on_small_read(const Inode& file);
  void fetch_siblings(InodeId place);  // if that has been due
  Task<void> fetch_sibling_extents(std::vector<std::vector<InodeId>> requests);
  Task<void> fetch_sibling_chunks(std::vector<meta::ChunkRef> chunks);

  Common common_;
  ScanDetector& scans_;
  ClusterSession& session_;
  LeaseCache& leases_;
  OpenFiles& files_;
  const Delegations& held_;
  Reader& reader_;
  ListingCache& listings_;
  const Names& names_;
  const Fragments& fragments_;
  const qos::Gate& gate_;
  InFlight listings_in_flight_, statahead_in_flight_;
  LookupReads lookup_reads_;
  Lru<InodeId, SiblingReads> siblings_{4096};
  InodeId last_small_read_{};
  u64 extents_read_ = 0;   // memory of the extents of all small files that were read
  runtime::Mutex paging_;  // all fragments may be due at once, and applications must still get replies
};

}  // namespace claudefs::client
