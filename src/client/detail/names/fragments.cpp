#include "client/detail/names/fragments.h"

#include <algorithm>

#include "meta/names.h"

namespace claudefs::client {

namespace {
constexpr std::size_t kDirectoriesMost = 4096;

InodeId place_in(const meta::FragmentMap& map, InodeId directory, u64 cookie) {
  const auto behind = std::ranges::upper_bound(map, cookie, {}, &meta::Fragment::first);
  return behind == map.begin() ? directory : (behind - 1)->inode;
}
}  // namespace

void merge_fragment(meta::Inode& directory, const meta::Inode& fragment) {
  directory.size += fragment.size;
  directory.nlink += fragment.nlink - 2;
  directory.modified = std::max(directory.modified, fragment.modified);
  directory.changed = std::max(directory.changed, fragment.changed);
}

InodeId Fragments::place_at(InodeId directory, u64 cookie) const {
  return place_in(of(directory), directory, cookie);
}

InodeId Fragments::place_of(const meta::FragmentMap& map, InodeId directory, const std::string& name) {
  return place_in(map, directory, meta::cookie_of(name));
}

InodeId Fragments::place_of(InodeId directory, const std::string& name) const {
  if (known_.empty()) return directory;
  return place_at(directory, meta::cookie_of(name));
}

const meta::FragmentMap& Fragments::of(InodeId directory) const {
  static const meta::FragmentMap kNone;
  const auto known = known_.find(directory);
  return known == known_.end() ? kNone : known->second;
}

void Fragments::learn(InodeId directory, meta::FragmentMap map) {
  if (map.empty()) {
    known_.erase(directory);
    return;
  }
  if (known_.size() >= kDirectoriesMost && !known_.contains(directory)) known_.erase(known_.begin());
  known_[directory] = std::move(map);
}

}  // namespace claudefs::client
