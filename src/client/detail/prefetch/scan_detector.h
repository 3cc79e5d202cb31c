// Detects applications that go through many inodes, and predicts the next ones:
// docs/architecture/client.md#scan-detection. It does no I/O, and a wrong prediction costs only time.
#pragma once

#include <list>

#include "base/lru.h"
#include "client/detail/prefetch/inode_runs.h"
#include "client/detail/prefetch/listed_page.h"

namespace claudefs::client {

inline constexpr std::size_t kMaxColdWindow = 16;

class ScanDetector {
 public:
  explicit ScanDetector(runtime::Env& env) : env_(env), budget_(env) {}

  void on_listed(HandleId listing, const std::vector<DirectoryEntry>& entries, InodeId place = {});
  std::optional<InodeId> place_of(InodeId inode);  // in which it was listed recently
  struct Memory {                                  // bounds the prefetch of content
    AheadBudget cache;                             // for `read`
    std::size_t cold_files;                        // for `cold_read`
  };
  // Records an access, and offers the next inodes to `wanted`. Returns and charges all that it accepts.
  std::vector<InodeId> predict(ScanKind kind, InodeId inode, const InodeFilter& wanted,
                               const Memory& memory = {});
  // Records an access that needed no request.
  void on_cached(ScanKind kind, InodeId inode);

  // For callers that know the next inodes themselves. Records an access, and returns how many to prefetch.
  std::size_t batch_size(ScanKind kind, InodeId inode);
  bool is_scanning(ScanKind kind) const;
  bool follows_inode_numbers(ScanKind kind) const;

  // Whether a lookup counts towards listing its fragment.
  bool counts_lookup(InodeId directory, InodeId fragment, u64 directory_entries);

  PrefetchBudget& budget() { return budget_; }

 private:
  struct Scan {
    std::size_t window = 0;  // so many inodes may be prefetched and not accessed yet
    InodeId last{};
    runtime::Instant last_at{};
    u32 ascending = 0;  // consecutive accesses with a growing inode number
  };
  Scan& scan_of(ScanKind kind) { return scans_[std::to_underlying(kind)]; }
  const Scan& scan_of(ScanKind kind) const { return scans_[std::to_underlying(kind)]; }
  bool has_timed_out(ScanKind kind) const;
  ListedPage* find_page(InodeId inode);
  std::size_t pages_sharing(ScanKind kind, const ListedPage& page) const;
  bool record(ScanKind kind, InodeId inode, ListedPage* page, bool is_hit);
  void advance(ScanKind kind, InodeId inode, bool continues);
  std::vector<InodeId> charge(ScanKind kind, std::vector<InodeId> inodes);

  runtime::Env& env_;
  PrefetchBudget budget_;
  PerScanKind<Scan> scans_{};
  std::list<ListedPage> pages_;  // most recently used first
  InodeRuns runs_;               // for reads of files that are in no page
  Lru<InodeId, InodeId> last_fragment_{64};
};

}  // namespace claudefs::client
