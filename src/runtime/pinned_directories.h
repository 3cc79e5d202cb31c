// Keeps a process in the directories that it started with, even if their paths later lead to a bare mount
// point or another disk: docs/decisions/0122-pinned-directories.md. `Disk` resolves its paths this way.
#pragma once

#include <string>

#include "base/result.h"

namespace claudefs::runtime {

// Holds for the life of the process, and for paths that begin with this text.
Result<void> pin_directory(std::string path);

struct PathAt {  // the arguments of openat(2)
  int directory;
  std::string path;
};
PathAt pinned_at(const std::string& path);
// For code that takes only paths. Without /proc, it returns `path`.
std::string pinned_path(const std::string& path);

}  // namespace claudefs::runtime
