// Moves of a directory into another one: docs/architecture/directory-moves.md. Kinds are on the wire: never
// renumber.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "meta/operations.h"

namespace claudefs::meta {

// A step. It needs no rename lock, because its client holds all directories of `path`.
struct MoveDirectory : Rename {
  static constexpr u16 kKind = 0x01f8;
  std::vector<InodeId> path;  // from path_of_move()
  static auto fields(auto& self) { return join_fields(field_list(self.path), Rename::fields(self)); }
};
inline constexpr std::size_t kMovePathMost = 16;

// A coordinator asks this. It recalls no lease.
struct FindParent {
  static constexpr u16 kKind = 0x01f9;
  struct Reply {
    InodeId parent{};
    static auto fields(auto& self) { return field_list(self.parent); }
  };
  InodeId directory{};
  static auto fields(auto& self) { return field_list(self.directory); }
};

// Returns the directories that the move leaves or enters: both parents and their ancestors, without those
// that they have in common. It is empty if no step can do the move. `find` returns the inodes that are known.
std::vector<InodeId> path_of_move(const Rename& move,
                                  const std::function<std::optional<Inode>(InodeId)>& find);

}  // namespace claudefs::meta
