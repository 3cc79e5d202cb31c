// Under which name the kernel has each directory in its tree, as far as we told it or were told. The kernel
// has only one place for a directory, and cannot move it to another one while it renames (Session::unhook).
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "access/fuse/kernel_state.h"
#include "base/ids.h"
#include "client/record_store.h"
#include "wire/codec.h"

namespace claudefs::access::fuse::detail {

struct Place {
  InodeId parent{};
  std::string name;
  auto operator<=>(const Place&) const = default;
};

inline u64 hash_of(const Place& place) { return std::hash<std::string>()(place.name) + place.parent.value; }

class DirectoryPlaces {
 public:
  void record_in(client::RecordStore* records) { records_ = records; }  // may be null
  std::optional<Place> of(InodeId directory) const {
    const auto at = places_.find(directory);
    return at == places_.end() ? std::nullopt : std::optional(at->second);
  }
  // The names that lead from `root` to the directory, if all are known.
  std::optional<std::vector<std::string>> path_of(InodeId directory, InodeId root) const {
    std::vector<std::string> names;
    while (directory != root) {
      const auto at = places_.find(directory);
      // Places of different ages may form a loop.
      if (at == places_.end() || names.size() == places_.size()) return std::nullopt;
      names.push_back(at->second.name);
      directory = at->second.parent;
    }
    std::ranges::reverse(names);
    return names;
  }
  void note(InodeId directory, const Place& place) {
    if (find(place) == directory) return;
    vacate(place);
    forget(directory);
    places_[directory] = place;
    directories_[place].inode = directory;
    if (records_ != nullptr)
      directories_[place].record =
          records_->put(client::RecordKind::directory_place,
                        wire::encode(KernelState::Directory{directory, place.parent, place.name}));
  }
  // Call this when there is no directory of that name, or another one.
  void vacate(const Place& place) {
    const auto at = directories_.find(place);
    if (at == directories_.end()) return;
    places_.erase(at->second.inode);
    directories_.erase(at);
  }
  // The kernel has made the same rename, whatever the names lead to.
  void moved(const Place& from, const Place& to, bool exchanged) {
    const std::optional<InodeId> one = find(from), other = find(to);
    vacate(from);
    vacate(to);
    if (one) note(*one, to);
    if (other && exchanged) note(*other, from);
  }
  // The kernel no longer holds the directory.
  void forget(InodeId directory) {
    const auto at = places_.find(directory);
    if (at == places_.end()) return;
    directories_.erase(at->second);
    places_.erase(at);
  }

 private:
  std::optional<InodeId> find(const Place& place) const {
    const auto at = directories_.find(place);
    return at == directories_.end() ? std::nullopt : std::optional(at->second.inode);
  }
  std::map<InodeId, Place> places_;
  struct Directory {
    InodeId inode{};
    client::Record record;
  };
  std::map<Place, Directory> directories_;
  client::RecordStore* records_ = nullptr;
};

}  // namespace claudefs::access::fuse::detail
