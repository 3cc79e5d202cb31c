// Conflicts are files in the volume, so they and their resolution replicate like any other change.
#pragma once

#include "site/object.h"

namespace claudefs::site {

// In the volume's root. `ID` is the losing file or directory, if there is one, and `ID.info` has the
// description in the extended attributes NAME.0, NAME.1 and so on.
inline constexpr char kConflictDirectory[] = ".claudefs-conflicts", kInfoSuffix[] = ".info",
                      kConflictXattr[] = "user.claudefs.conflict";

inline constexpr std::size_t kDescriptionPart = 60'000;

// Stored: never renumber.
enum class ConflictKind : u8 {
  content,
  same_name,
  attribute,
  rename,
  deletion,
  rmdir,
  cycle,
  no_name,
  journal
};

struct Conflict {
  ConflictKind kind = ConflictKind::content;
  std::string path;
  std::string key;
  Field winner, loser;
  std::string losing_path;           // of a rename or move
  std::optional<ObjectId> occupant;  // of `path` when it was listed
  static auto fields(auto& self) {
    return field_list(self.kind, self.path, self.key, self.winner, self.loser, self.losing_path,
                      self.occupant);
  }
};

}  // namespace claudefs::site
