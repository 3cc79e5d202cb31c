// Goes through files and directories that a user names, with all that is in the directories.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include <sys/stat.h>

#include "base/result.h"

namespace claudefs::manage {

struct WalkedFile {
  std::string path;
  struct stat status{};
};
// Calls `visit` for each file and directory, the directories first, until it returns an error. Symbolic links
// are not followed, and other file systems are left out. `trouble` hears what cannot be read, with its path.
Result<void> walk_files(const std::vector<std::string>& paths,
                        const std::function<Result<void>(const WalkedFile&)>& visit,
                        const std::function<void(const Error&)>& trouble);

}  // namespace claudefs::manage
