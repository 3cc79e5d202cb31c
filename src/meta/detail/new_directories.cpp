#include "meta/detail/new_directories.h"

#include <algorithm>
#include <functional>

#include "base/mutant.h"
#include "meta/detail/keys.h"

namespace claudefs::meta {
namespace {

// These take 24 KiB a shard, once it makes a directory. When one is reached, everything is forgotten.
constexpr std::size_t kDirectoriesMost = 1024;
constexpr std::size_t kEntryBits = std::size_t{1} << 17;
constexpr std::size_t kEntriesMost = kEntryBits / 8;  // so at most one search in 8 is made in vain

std::size_t bit_of(std::string_view key) { return std::hash<std::string_view>()(key) % kEntryBits; }

}  // namespace

bool NewDirectories::contains(InodeId directory) const {
  return std::ranges::binary_search(directories_, directory);
}

void NewDirectories::add(InodeId directory) {
  if (contains(directory)) return;
  if (directories_.size() == kDirectoriesMost) *this = {};
  entries_.resize(kEntryBits);
  directories_.insert(std::ranges::lower_bound(directories_, directory), directory);
}

void NewDirectories::note_entry(std::string_view key) {
  if (!contains(directory_in_key(key)) ||
      CFS_MUTANT(meta_new_name_not_noted, "meta: names in a new directory are not found"))
    return;
  if (++entries_noted_ > kEntriesMost)
    *this = {};
  else
    entries_[bit_of(key)] = true;
}

bool NewDirectories::lacks(std::string_view key) const {
  return contains(directory_in_key(key)) && !entries_[bit_of(key)];
}

}  // namespace claudefs::meta
