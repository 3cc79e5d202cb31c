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
  // The extents that touch the range, ascending.
  std::vector<meta::Extent> in(u64 offset, u64 end) const;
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
