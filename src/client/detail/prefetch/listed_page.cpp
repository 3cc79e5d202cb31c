#include "client/detail/prefetch/listed_page.h"

#include <algorithm>

namespace claudefs::client {
namespace {
constexpr u32 kMinStreak = 3;
}  // namespace

ListedPage::ListedPage(HandleId listing, InodeId place, const std::vector<DirectoryEntry>& entries)
    : listing_(listing), place_(place) {
  CFS_CHECK(!entries.empty());
  entries_.reserve(entries.size());
  for (const DirectoryEntry& listed : entries) {
    sorted_[kListed].push_back(static_cast<u32>(entries_.size()));
    Entry& entry = entries_.emplace_back(listed.inode);
    const bool is_file = listed.type == FileType::regular;
    if (!is_file || (listed.attributes && listed.attributes->size == 0))
      entry.mark(ScanKind::read) = entry.mark(ScanKind::cold_read) = Mark::excluded;
    if (!is_file || listed.attributes) entry.mark(ScanKind::stat) = Mark::excluded;
    if (listed.type != FileType::directory) entry.mark(ScanKind::list) = Mark::excluded;
  }
  sorted_[kById] = sorted_[kByName] = sorted_[kListed];
  std::ranges::sort(sorted_[kById], {}, [&](u32 index) { return entries[index].inode; });
  std::ranges::sort(sorted_[kByName], {}, [&](u32 index) { return std::string_view(entries[index].name); });
  for (const Order order : {kListed, kById, kByName})
    for (u32 rank = 0; rank < entries_.size(); ++rank) at_rank(order, rank).rank[order] = rank;
  min_ = entries_[sorted_[kById].front()].inode;
  max_ = entries_[sorted_[kById].back()].inode;
}

std::optional<u32> ListedPage::index_of(InodeId inode) const {
  const auto inode_at = [this](u32 index) { return entries_[index].inode; };
  const auto at = std::ranges::lower_bound(sorted_[kById], inode, {}, inode_at);
  return at != sorted_[kById].end() && inode_at(*at) == inode ? std::optional(*at) : std::nullopt;
}

std::size_t ListedPage::next_rank(ScanKind kind, Order order) const {
  return cursor(kind).at ? entries_[*cursor(kind).at].rank[order] + 1 : 0;
}

void ListedPage::set_mark(Entry& entry, ScanKind kind, Mark mark) {
  std::size_t& ahead = cursors_[std::to_underlying(kind)].ahead;
  if (mark == Mark::taken) ++ahead;
  if (std::exchange(entry.mark(kind), mark) == Mark::taken) --ahead;
  CFS_CHECK(ahead <= entries_.size());
}

bool ListedPage::visit(ScanKind kind, InodeId inode) {
  const std::optional<u32> index = index_of(inode);
  CFS_CHECK(index.has_value());
  Entry& entry = entries_[*index];
  if (entry.mark(kind) >= Mark::visited) return false;
  const bool is_miss = entry.mark(kind) == Mark::open;
  set_mark(entry, kind, Mark::visited);
  Cursor& scan = cursors_[std::to_underlying(kind)];
  std::array<std::size_t, kOrders> skipped{};
  for (const Order order : {kListed, kById, kByName}) {
    std::size_t next = next_rank(kind, order);
    while (at_rank(order, next).mark(kind) == Mark::excluded) ++next;
    skipped[order] = (entry.rank[order] + 2 * entries_.size() - next) % entries_.size();
    scan.streaks[order] = scan.at && skipped[order] == 0 ? scan.streaks[order] + 1 : 0;
  }
  scan.order =
      static_cast<Order>(streak(kind) != 0 ? std::ranges::max_element(scan.streaks) - scan.streaks.begin()
                                           : std::ranges::min_element(skipped) - skipped.begin());
  scan.at = index;
  // What was taken in a wrong order must not fill the window for good.
  if (is_miss && streak(kind) != 0 && scan.ahead != 0)
    for (Entry& other : entries_)
      if (other.mark(kind) == Mark::taken) set_mark(other, kind, Mark::skipped);
  return true;
}

std::size_t ListedPage::streak(ScanKind kind) const {
  const u32 longest = std::ranges::max(cursor(kind).streaks);
  return longest < kMinStreak ? 0 : longest;
}

std::vector<InodeId> ListedPage::take(ScanKind kind, std::size_t count, const InodeFilter& wanted) {
  std::vector<InodeId> out;
  const Order order = cursor(kind).order;
  const std::size_t first = next_rank(kind, order);
  for (std::size_t step = 0; step < entries_.size() && out.size() < count; ++step) {
    Entry& next = at_rank(order, first + step);
    if (next.mark(kind) != Mark::open) continue;
    const bool takes = wanted(next.inode);
    set_mark(next, kind, takes ? Mark::taken : Mark::skipped);
    if (takes) out.push_back(next.inode);
    // Extended attributes are cached only under the lease that this stat will bring.
    if (takes && kind == ScanKind::stat) set_mark(next, ScanKind::xattr, Mark::open);
  }
  return out;
}

}  // namespace claudefs::client
