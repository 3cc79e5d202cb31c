// The known extents of one file at one data version.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "meta/types.h"

namespace claudefs::client {

class ExtentCache {
 public:
  u64 version() const { return version_; }
  // Forgets everything. What is learnt from now on belongs to `version`.
  void reset(u64 version);
  // `extents` are all that touch [offset, end); they may reach beyond it.
  void learn(u64 offset, u64 end, std::vector<meta::Extent> extents);
  // This client has committed these extents, and that made `version` of the one before it.
  void overwrite(u64 version, const std::vector<meta::Extent>& extents);
  // The first byte of [offset, end) whose extent is not known.
  std::optional<u64> first_unknown(u64 offset, u64 end) const;
  struct Range {
    u64 offset = 0;
    u64 end = 0;
    bool operator==(const Range&) const = default;
  };
  // What to ask for in order to learn `needed`, whose first byte is unknown. The range grows to `length`
  // bytes, but not into what is known. If known bytes stop it, the reader may be going backwards. So it then
  // also takes up to `back` unknown bytes before it.
  Range to_ask_for(Range needed, u64 length, u64 back) const;
  // The extents that touch the range, ascending.
  std::vector<meta::Extent> in(u64 offset, u64 end) const;
  // The first extent that ends behind `offset`, or null. It is valid until the cache changes.
  const meta::Extent* first_from(u64 offset) const;
  std::size_t size() const { return extents_.size(); }
  u64 memory() const { return memory_; }  // bytes, roughly

 private:
  bool contradicts(const meta::Extent& extent) const;
  void put(meta::Extent extent);
  void note_known(u64 offset, u64 end);

  u64 version_ = 0;
  u64 memory_ = 0;
  std::map<u64, meta::Extent> extents_;  // by offset
  std::map<u64, u64> known_;             // ranges whose extents are known: begin -> end; no two touch
};

}  // namespace claudefs::client
