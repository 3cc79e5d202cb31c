// The net effect of the parts of several name changes. A transaction validates each of its parts against the
// state before all of them, so it must have only one for each entry and link count.
#pragma once

#include <set>

#include "meta/detail/parts.h"

namespace claudefs::meta::replica {

class NetChange {
 public:
  // Errors: conflict, if the part does not continue the earlier ones.
  Result<void> add(Part part) {
    if (const auto* entry = std::get_if<ChangeDentry>(&part)) {
      // Names with the same hash share a lock, and compete for slots.
      const auto [at, is_new] = entries_.try_emplace(dentry_lock(entry->parent, entry->name), parts.size());
      if (!is_new) return extend(std::get<ChangeDentry>(parts[at->second]), *entry);
    } else if (const auto* links = std::get_if<AdjustLinks>(&part)) {
      const auto [at, is_new] = links_.try_emplace(links->inode, parts.size());
      if (!is_new) {
        std::get<AdjustLinks>(parts[at->second]).delta += links->delta;
        return {};
      }
    } else if (const auto* trash = std::get_if<KeepInTrash>(&part)) {
      if (!trashed_.insert(trash->inode).second) return {};
    }
    parts.push_back(std::move(part));
    return {};
  }

  std::vector<Part> parts;

 private:
  static Result<void> extend(ChangeDentry& earlier, const ChangeDentry& later) {
    if (earlier.name != later.name || earlier.inode != later.expected || earlier.expected == later.inode)
      return fail(Errc::conflict, "its name is changed twice");
    earlier.inode = later.inode;
    earlier.type = later.type;
    return {};
  }

  std::map<std::string, std::size_t> entries_;
  std::map<InodeId, std::size_t> links_;
  std::set<InodeId> trashed_;
};

}  // namespace claudefs::meta::replica
