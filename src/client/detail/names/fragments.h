// Remembers which fragments split directories have (docs/architecture/directories.md). These are only hints:
// a server that no longer has a name says so.
#pragma once

#include <map>
#include <string>

#include "meta/types.h"

namespace claudefs::client {

// Adds a fragment's attributes to those of its directory. Users see the sum of the sizes and the latest
// times.
void merge_fragment(meta::Inode& directory, const meta::Inode& fragment);

class Fragments {
 public:
  // The directory or fragment to ask for a name, or for the entries from a cookie on.
  InodeId place_of(InodeId directory, const std::string& name) const;
  static InodeId place_of(const meta::FragmentMap& map, InodeId directory, const std::string& name);
  InodeId place_at(InodeId directory, u64 cookie) const;
  bool is_split(InodeId directory) const { return known_.contains(directory); }
  // Empty if the directory is not known to be split.
  const meta::FragmentMap& of(InodeId directory) const;
  void learn(InodeId directory, meta::FragmentMap map);

 private:
  std::map<InodeId, meta::FragmentMap> known_;
};

}  // namespace claudefs::client
