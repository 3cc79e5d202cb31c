// What each cached page of a file held when the kernel got it. Linux writes whole pages of a mapping back,
// and only the bytes that differ from this are the program's: docs/architecture/kernel.md#mappings.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "meta/range_lease.h"
#include "meta/types.h"

namespace claudefs::access::fuse {

class PageOrigins {
 public:
  enum class Kind : u8 {  // in a handover: never renumber
    file,                 // the file still has these bytes
    copy,                 // the extent has them
    lost,
  };
  struct Piece {
    meta::Extent extent;
    Kind kind = Kind::file;
    bool may_be_zeroed = false;  // by Linux, because they may lie beyond its size
    bool is_cached = true;       // if not, a writeback may still be on its way (before Linux 6.16)
    u64 epoch = 0;               // the number of invalidations that began before it was set
    u64 end() const { return extent.offset + extent.length; }
    static auto fields(auto& self) { return field_list(self.extent, self.kind, self.may_be_zeroed); }
  };
  static constexpr meta::ByteRange kAll{0, u64{1} << 63};
  static constexpr u64 kMaxUncachedBytes = 16 << 20;  // beyond that, the oldest such copies are lost

  void set(meta::ByteRange range, Kind kind);  // any but `copy`
  void set_copy(meta::Extent extent, bool may_be_zeroed = false);
  void add(Piece piece);                  // from another process
  void fill_gaps(meta::ByteRange range);  // with Kind::file
  // Replaces what is of Kind::file in the extent's range.
  void freeze(const meta::Extent& content, Kind kind = Kind::copy);

  u64 begin_invalidation() { return ++epoch_; }
  void end_invalidation(meta::ByteRange range, u64 epoch);
  void drop_uncached();

  bool is_empty() const { return pieces_.empty(); }
  u64 end() const { return pieces_.rbegin()->second.end(); }  // requires !is_empty()
  bool is_file(meta::ByteRange range) const;                  // all of it
  bool any_cached(meta::ByteRange range) const;
  // The first part of the range that is of Kind::file.
  std::optional<meta::ByteRange> first_of_file(meta::ByteRange range) const;
  std::vector<Piece> in(meta::ByteRange range) const;      // ascending, and clipped
  u64 cached_copy_bytes() const { return cached_bytes_; }  // of memory
  // Includes all cached pieces that are not of Kind::file.
  meta::ByteRange cached_copies() const { return cached_bytes_ == 0 ? meta::ByteRange() : hull_; }
  u64 memory_bytes() const;
  // The ranges, since the last call, in which anything but Kind::file was set or replaced.
  std::vector<meta::ByteRange> take_changes() { return std::exchange(changes_, {}); }

 private:
  using Pieces = std::map<u64, Piece>;
  Pieces::const_iterator first_from(u64 offset) const;
  Pieces::iterator split_at(u64 offset);  // returns the first piece from there on
  Pieces::iterator erase(Pieces::iterator at);
  void insert(Piece piece);  // into a gap
  void assign(Piece piece);
  void change(Piece piece);
  u64* counter_of(const Piece& piece);  // null if it holds no memory worth counting
  void evict();

  Pieces pieces_;  // by offset; they never overlap
  u64 epoch_ = 0;
  u64 cached_bytes_ = 0, uncached_bytes_ = 0;
  meta::ByteRange hull_;
  std::vector<meta::ByteRange> changes_;
};

}  // namespace claudefs::access::fuse
