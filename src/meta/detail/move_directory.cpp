#include "meta/move_directory.h"

#include <algorithm>

namespace claudefs::meta {

std::vector<InodeId> path_of_move(const Rename& move,
                                  const std::function<std::optional<Inode>(InodeId)>& find) {
  if (move.old_parent == move.new_parent) return {};
  // The list ends with the first directory that cannot be on a path. That one may still be the common
  // ancestor.
  const auto with_ancestors = [&](InodeId directory) {
    std::vector<InodeId> out{directory};
    while (out.size() <= kMovePathMost && out.back().shard() == move.old_parent.shard()) {
      const std::optional<Inode> at = find(out.back());
      if (!at || at->parent == InodeId{} || at->parent == at->id || is_fragment(*at)) break;
      if (at->quota_directory == at->id) break;
      out.push_back(at->parent);
    }
    return out;
  };
  std::vector<InodeId> path = with_ancestors(move.old_parent);
  const std::vector<InodeId> entered = with_ancestors(move.new_parent);
  const auto common = std::ranges::find_first_of(path, entered);
  if (common == path.end()) return {};
  const auto end_of_entered = std::ranges::find(entered, *common);
  path.erase(common, path.end());
  path.insert(path.end(), entered.begin(), end_of_entered);
  if (path.size() > kMovePathMost) path.clear();
  return path;
}

}  // namespace claudefs::meta
