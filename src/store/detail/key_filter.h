// Proves that keys are missing where they form no gaps: among keys that end in a hash, as the names of a
// directory do. A family is all keys that differ only in their last eight bytes.
//
// The filter has the hash of every key of the families that it tracks: a family is learned only from a
// complete scan of the current store, and every put adds its key. A stale or colliding hash costs a lookup.
#pragma once

#include <array>
#include <boost/unordered/unordered_flat_set.hpp>
#include <utility>

#include "base/mutant.h"
#include "store/kv.h"

namespace claudefs::store::detail {

class KeyFilter {
 public:
  explicit KeyFilter(std::size_t max_families) : max_families_(max_families) {}

  bool excludes(std::string_view key) const { return tracks(key) && !keys_.contains(hash_of(key)); }

  void add(std::string_view key) {
    if (!tracks(key) || CFS_MUTANT(store_filter_hides_row)) return;
    keys_.insert(hash_of(key));
    clear_if_full();
  }

  // Counts a key that the store did not have. Returns how many rows of its family are now worth a scan.
  std::size_t count_miss(std::string_view key) {
    if (key.size() <= kSuffixBytes) return 0;
    const u32 family = hash_of(family_of(key));
    Misses& misses = misses_[family % misses_.size()];
    if (misses.family != family) misses = {.family = family};
    // Ascending numbers share their high bytes. Gaps serve those.
    const u32 high_bytes = hash_of(key.substr(key.size() - kSuffixBytes, kSuffixBytes / 2));
    if (std::exchange(misses.high_bytes, high_bytes) == high_bytes) return 0;
    if (++misses.count != misses.scan_at || misses.count * kRowsPerMiss > kMaxScannedRows) return 0;
    return misses.scan_at *= kRowsPerMiss;
  }

  // Tracks the family of `key` if it has at most `max_rows`. `rows` must show the current store.
  void learn(std::string_view key, KvIterator& rows, std::size_t max_rows) {
    const std::string_view family = family_of(key);
    std::vector<u32> found;
    for (rows.seek(family, end_of_prefix(family)); rows.valid(); rows.next()) {
      if (found.size() == max_rows) return;
      found.push_back(hash_of(rows.key()));
    }
    if (!rows.status()) return;
    clear_if_full();
    families_.emplace(family);
    keys_.insert(found.begin(), found.end());
  }

 private:
  static constexpr std::size_t kSuffixBytes = 8;
  static constexpr std::size_t kRowsPerMiss = 8;        // a scan of so many costs about as much as a lookup
  static constexpr std::size_t kMaxScannedRows = 4096;  // a few milliseconds of the reactor
  static constexpr std::size_t kMeanFamilyKeys = 48;

  struct Hash : std::hash<std::string_view> {
    using is_transparent = void;
  };
  struct Misses {
    u32 family = 0, high_bytes = 0;
    std::size_t count = 0, scan_at = kRowsPerMiss;
  };

  static u32 hash_of(std::string_view text) { return static_cast<u32>(Hash()(text)); }
  static std::string_view family_of(std::string_view key) { return key.substr(0, key.size() - kSuffixBytes); }
  bool tracks(std::string_view key) const {
    return key.size() > kSuffixBytes && families_.contains(family_of(key));
  }
  void clear_if_full() {
    if (families_.size() <= max_families_ && keys_.size() <= kMeanFamilyKeys * max_families_) return;
    families_.clear();
    keys_.clear();
    misses_ = {};
  }

  std::size_t max_families_;
  boost::unordered_flat_set<std::string, Hash, std::equal_to<>> families_;
  boost::unordered_flat_set<u32> keys_;
  std::array<Misses, 1024> misses_{};
};

}  // namespace claudefs::store::detail
