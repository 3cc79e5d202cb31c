// The known extents of one file at one data version.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "meta/file_changes.h"

namespace claudefs::client {

class ExtentCache {
 public:
  // What any file may keep: some 100,000 extents, or fewer with their content.
  static constexpr u64 kMemoryMost = 15_MiB;

  u64 version() const { return version_; }
  // Forgets everything. What is learnt from now on belongs to `version`.
  void reset(u64 version);
  // Forgets a range if the cache is above `limit`. learn() does not, because one read may need more. The
  // ranges follow each other through the file, so a stream loses what it has passed.
  void make_room(u64 limit = kMemoryMost);
  // `extents` are all that touch [offset, end); they may reach beyond it.
  void learn(u64 offset, u64 end, std::vector<meta::Extent> extents);
  // This client has committed these extents, and that made `version` of the one before it.
  void overwrite(u64 version, const std::vector<meta::Extent>& extents);
  void advance(u64 version, const meta::FileChanges& changes);  // those since version()
  // The first byte of [offset, end) whose extent is not known.
  std::optional<u64> first_unknown(u64 offset, u64 end) const;
  struct Range {
    u64 offset = 0;
    u64 end = 0;
    bool operator==(const Range&) const = default;
  };
  // What to ask for in order to learn `needed`, whose first byte is unknown. The range grows to `length`
  // bytes, but not into a long range that is known. If known bytes stop it, the reader may be going
  // backwards. So it then also takes up to `back` unknown bytes before it.
  Range to_ask_for(Range needed, u64 length, u64 back) const;
  // How many bytes' extents to ask for at a read in no order. That grows with what was learnt of this
  // version, so little is lost if the file changes soon. It stays small in a file whose extents do not fit.
  u64 worth_asking_for(u64 allocated_bytes, u64 limit = kMemoryMost) const;
  // The extents that touch the range, ascending.
  std::vector<meta::Extent> in(u64 offset, u64 end) const;
  // The first extent that ends behind `offset`, or null. It is valid until the cache changes.
  const meta::Extent* first_from(u64 offset) const;
  std::size_t size() const { return extents_.size(); }
  u64 memory() const { return memory_; }  // bytes, roughly
  u64 content_bytes() const;              // the part of that which is inline content

 private:
  bool contradicts(const meta::Extent& extent) const;
  void put(meta::Extent extent);
  void cut(u64 offset, u64 end);
  void note_known(u64 offset, u64 end);
  void note_unknown(u64 offset, u64 end);

  u64 version_ = 0;
  u64 limit_ = kMemoryMost;  // of the last make_room()
  u64 memory_ = 0;
  u64 evict_from_ = 0;
  u64 learnt_memory_ = 0;                // what answers have added to memory_
  u64 learnt_length_ = 0;                // of their ranges
  bool has_overflowed_ = false;          // at any version
  std::map<u64, meta::Extent> extents_;  // by offset
  std::map<u64, u64> known_;             // ranges whose extents are known: begin -> end; no two touch
};

}  // namespace claudefs::client
