// Keeps pages of listings while the read lease on their directory lasts:
// docs/architecture/client.md#listings.
#pragma once

#include "base/lru.h"
#include "client/detail/leases/lease_cache.h"

namespace claudefs::client {

class ListingCache {
 public:
  explicit ListingCache(LeaseCache& leases) : leases_(leases) {}

  // What the shard would answer, if that is known.
  std::optional<meta::ReadDirectoryReply> find(const meta::ReadDirectory& read);
  bool has_first_page(InodeId directory);
  // `started` is the time at which the shard was asked.
  void learn(u64 started, const meta::ReadDirectory& read, const meta::ReadDirectoryReply& reply);

 private:
  struct Page {
    std::optional<Caller> opener;                       // the shard has let this user read the directory
    std::vector<std::pair<meta::Dentry, u64>> entries;  // with their cookies
    meta::ReadDirectoryReply head;                      // without entries
  };

  LeaseCache& leases_;
  // By version of the directory and cookie. Pages of older versions are never found, and so drop out.
  Lru<std::pair<u64, u64>, Page> pages_{8_MiB};
};

}  // namespace claudefs::client
