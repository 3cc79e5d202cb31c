#include "client/detail/prefetch/scan_detector.h"

#include <algorithm>

#include "client/detail/leases/lease_cache.h"

namespace claudefs::client {
namespace {

using namespace std::chrono_literals;
constexpr std::size_t kMaxPages = 512;
constexpr std::size_t kMaxSortedPages = 64;  // one small file from each fills half of the chunk cache at most
constexpr std::size_t kMaxCredit = 256;      // unless the window is larger
constexpr u32 kMinAscending = 4;

struct ScanRule {
  // What continues a scan, besides a hit or a streak. The dearer a wrong guess, the stricter.
  enum Evidence : u8 { nothing_else, same_page, any_page, any_access } evidence;
  std::size_t growth;  // of the window, per access
  std::size_t min_window, max_window;
  runtime::Duration timeout;
  bool background;  // refills before the application misses
};

const ScanRule& rule_of(ScanKind kind) {
  static constexpr ScanRule kRules[] = {
      {ScanRule::same_page, 4, 8, kMaxReadWindow, 1min, true},           // read
      {ScanRule::nothing_else, 4, 12, kMaxColdWindow, 1min, true},       // cold_read
      {ScanRule::same_page, 1, 1, 128, 1s, false},                       // stat
      {ScanRule::any_page, 32, 64, meta::kGetFilesMost - 1, 1s, false},  // xattr
      {ScanRule::any_page, 1, 3, 8, 1s, true},                           // list
      {ScanRule::any_access, 4, 16, 128, 100ms, false},                  // modify
      {ScanRule::any_access, 4, 12, 256, 1s, false},                     // remove
  };
  CFS_CHECK(std::to_underlying(kind) < std::size(kRules));  // the other kinds are counted per directory
  return kRules[std::to_underlying(kind)];
}

}  // namespace

void ScanDetector::on_listed(HandleId listing, const std::vector<DirectoryEntry>& entries, InodeId place) {
  if (entries.empty()) return;
  if (pages_.size() == kMaxPages) pages_.pop_back();
  pages_.emplace_front(listing, place, entries);
}

std::optional<InodeId> ScanDetector::place_of(InodeId inode) {
  const ListedPage* const page = find_page(inode);
  return page == nullptr ? std::nullopt : std::optional(page->place());
}

ListedPage* ScanDetector::find_page(InodeId inode) {
  const auto page = std::ranges::find_if(pages_, [inode](const ListedPage& each) { return each.has(inode); });
  if (page == pages_.end()) return nullptr;
  pages_.splice(pages_.begin(), pages_, page);
  return &*page;
}

// An application that sorts a large directory goes through all its pages at once.
std::size_t ScanDetector::pages_sharing(ScanKind kind, const ListedPage& page) const {
  if (!page.is_sorted(kind)) return 1;
  return static_cast<std::size_t>(std::ranges::count(pages_, page.listing(), &ListedPage::listing));
}

bool ScanDetector::has_timed_out(ScanKind kind) const {
  return env_.now() - scan_of(kind).last_at > rule_of(kind).timeout;
}

// The window shrinks faster than it grows, so random access prefetches almost nothing.
void ScanDetector::advance(ScanKind kind, InodeId inode, bool continues) {
  const ScanRule& rule = rule_of(kind);
  Scan& scan = scan_of(kind);
  if (has_timed_out(kind)) {
    scan = {};
    budget_.forfeit(kind);
  }
  scan.window = continues ? std::min(scan.window + rule.growth, rule.max_window) : scan.window / 4;
  if (continues) budget_.earn(kind, std::max(kMaxCredit, rule.max_window));
  scan.ascending = std::exchange(scan.last, inode) < inode ? scan.ascending + 1 : 0;
  scan.last_at = env_.now();
}

// False if the access says nothing about the next ones in the page.
bool ScanDetector::record(ScanKind kind, InodeId inode, ListedPage* page, bool is_hit) {
  if (page == nullptr) {
    advance(kind, inode, is_hit);
    return false;
  }
  if (!page->visit(kind, inode)) return false;
  const ScanRule::Evidence evidence = rule_of(kind).evidence;
  advance(kind, inode,
          is_hit || page->streak(kind) != 0 || evidence == ScanRule::any_page ||
              (evidence == ScanRule::same_page &&
               (page->has(scan_of(kind).last) || pages_sharing(kind, *page) > 1)));
  return true;
}

std::vector<InodeId> ScanDetector::charge(ScanKind kind, std::vector<InodeId> inodes) {
  for (const InodeId inode : inodes) budget_.spend(kind, inode);
  return inodes;
}

std::vector<InodeId> ScanDetector::predict(ScanKind kind, InodeId inode, const InodeFilter& wanted,
                                           const Memory& memory) {
  if (inode == scan_of(kind).last) return {};
  const bool is_hit = budget_.use(kind, inode);
  ListedPage* const page = find_page(inode);
  if (page == nullptr && kind == ScanKind::read) {
    std::vector<InodeId> next = runs_.note_read(inode, memory.cache);
    advance(kind, inode, runs_.is_in_run());
    std::erase_if(next, std::not_fn(wanted));
    return charge(kind, std::move(next));  // a run grows more slowly than it earns
  }
  const bool has_paused = has_timed_out(kind);
  if (!record(kind, inode, page, is_hit) || has_paused) return {};
  if (kind == ScanKind::read) page->pace().note(memory.cache);
  const ScanRule& rule = rule_of(kind);
  // Concurrent applications shrink each other's window, but each has a streak in its own page.
  std::size_t window = std::clamp(rule.growth * page->streak(kind), scan_of(kind).window, rule.max_window);
  if (window < rule.min_window) return {};
  if (rule.background) {
    const std::size_t pages = pages_sharing(kind, *page);
    window = (window + pages - 1) / pages;
    if (kind == ScanKind::read)
      window = pages > kMaxSortedPages ? 0 : std::min(window, page->pace().files_that_fit(memory.cache));
    if (kind == ScanKind::cold_read) window = std::min(window, memory.cold_files / pages);
    if (page->ahead(kind) > window / 2) return {};
    window -= page->ahead(kind);
  }
  return charge(kind, page->take(kind, std::min(window, budget_.credit(kind)), wanted));
}

void ScanDetector::on_cached(ScanKind kind, InodeId inode) {
  const bool uses_pages = rule_of(kind).evidence != ScanRule::any_access;
  if (budget_.use(kind, inode))
    record(kind, inode, uses_pages ? find_page(inode) : nullptr, true);
  else if (!uses_pages && !has_timed_out(kind))
    scan_of(kind).last_at = env_.now();
}

std::size_t ScanDetector::batch_size(ScanKind kind, InodeId inode) {
  CFS_CHECK(rule_of(kind).evidence == ScanRule::any_access);
  budget_.use(kind, inode);
  advance(kind, inode, true);
  const std::size_t size = std::min(scan_of(kind).window, budget_.credit(kind));
  return size < rule_of(kind).min_window ? 0 : size;
}

bool ScanDetector::is_scanning(ScanKind kind) const {
  return scan_of(kind).window >= rule_of(kind).min_window && !has_timed_out(kind);
}

bool ScanDetector::follows_inode_numbers(ScanKind kind) const {
  return scan_of(kind).ascending >= kMinAscending;
}

// An application that follows a listing finishes one fragment before the next. In any other order, all
// fragments of a directory that exceeds the lease cache would be due together, and evict each other.
bool ScanDetector::counts_lookup(InodeId directory, InodeId fragment, u64 directory_entries) {
  if (directory_entries <= kMaxLeases) return true;
  const InodeId* last = last_fragment_.find(directory);
  if (last != nullptr && *last == fragment) return true;
  last_fragment_.put(directory, fragment, 1);
  return false;
}

}  // namespace claudefs::client
