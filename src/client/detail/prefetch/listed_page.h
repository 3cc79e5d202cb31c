// One page of a listing, and the position and order of each kind of scan in it.
#pragma once

#include <functional>
#include <vector>

#include "client/detail/prefetch/budget.h"
#include "client/detail/prefetch/read_pace.h"

namespace claudefs::client {

using InodeFilter = std::function<bool(InodeId)>;

class ListedPage {
 public:
  ListedPage(HandleId listing, InodeId place, const std::vector<DirectoryEntry>& entries);
  HandleId listing() const { return listing_; }
  InodeId place() const { return place_; }  // the directory, or its fragment
  bool has(InodeId inode) const { return min_ <= inode && inode <= max_ && index_of(inode); }

  // Moves the scan to this inode of the page. False if it has been there, or the kind does not apply to it.
  bool visit(ScanKind kind, InodeId inode);
  // The number of consecutive visits in one order; 0 while that may be chance.
  std::size_t streak(ScanKind kind) const;
  bool is_sorted(ScanKind kind) const { return cursor(kind).order != kListed; }
  std::size_t ahead(ScanKind kind) const { return cursor(kind).ahead; }  // taken, and not visited yet
  // The next `count` wanted inodes of the scan. Each is offered once.
  std::vector<InodeId> take(ScanKind kind, std::size_t count, const InodeFilter& wanted);
  ReadPace& pace() { return pace_; }

 private:
  // tar and grep follow the listing; cp sorts by inode number; git, rsync and shells sort by name.
  enum Order : u8 { kListed, kById, kByName, kOrders };
  enum class Mark : u8 { open, taken, skipped, visited, excluded };
  struct Entry {
    InodeId inode{};
    std::array<u32, kOrders> rank{};
    PerScanKind<Mark> marks{};
    Mark& mark(ScanKind kind) { return marks[std::to_underlying(kind)]; }
  };
  struct Cursor {
    std::optional<u32> at;
    Order order = kListed;
    std::array<u32, kOrders> streaks{};
    std::size_t ahead = 0;
  };
  const Cursor& cursor(ScanKind kind) const { return cursors_[std::to_underlying(kind)]; }
  std::optional<u32> index_of(InodeId inode) const;
  std::size_t next_rank(ScanKind kind, Order order) const;
  Entry& at_rank(Order order, std::size_t rank) { return entries_[sorted_[order][rank % entries_.size()]]; }
  void set_mark(Entry& entry, ScanKind kind, Mark mark);

  HandleId listing_;
  InodeId place_;
  InodeId min_{}, max_{};
  std::vector<Entry> entries_;
  std::array<std::vector<u32>, kOrders> sorted_;  // indexes into `entries_`
  PerScanKind<Cursor> cursors_{};
  ReadPace pace_;
};

}  // namespace claudefs::client
