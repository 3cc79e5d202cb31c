// Ranges of keys in which scans have found removed rows and nothing else. The store steps over each removed
// row until it is compacted. Without these ranges, a loop that scans and removes takes quadratic time.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "store/kv.h"

namespace claudefs::store::detail {

class EmptyRanges {
 public:
  static constexpr std::size_t kRangesMost = 256;  // the one that was used least recently makes way
  static constexpr u64 kRemovedLeast = 16;         // fewer removed rows cost less than a new search

  // Call this for every write of the store.
  void note(const KvBatch& batch);
  // The store's iterators must add to this each removed row that they step over.
  u64& removed_passed() { return removed_passed_; }
  // Shows what `below` shows, which must be new. It jumps over known ranges and learns new ones, until the
  // next write. The result must not outlive this object.
  std::unique_ptr<KvIterator> skip_in(std::unique_ptr<KvIterator> below);
  std::size_t size() const { return ranges_.size(); }

 private:
  class Iterator;
  struct Range {
    std::string first;
    u64 used = 0;
  };

  void learn(std::string first, std::string end, u64 removed);

  std::map<std::string, Range, std::less<>> ranges_;  // by their ends, exclusive; no two touch
  u64 writes_ = 0;
  u64 uses_ = 0;
  u64 removed_passed_ = 0;
};

}  // namespace claudefs::store::detail
