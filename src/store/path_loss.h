// Detects that a node's storage is gone while the node runs: removed, unmounted or replaced. Writes do not
// show that, because open files stay writable.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "runtime/env.h"
#include "store/log.h"

namespace claudefs::store {

struct WatchedPath {
  std::string path;  // of a directory or file that the node never replaces
  // The files that the directory must have now. The last is checked every second, the others in turn.
  std::function<std::vector<std::string>()> required = [] { return std::vector<std::string>(); };
  bool replaces_files = true;  // the node itself does
};
WatchedPath directory_with_file(std::string directory, std::string name);
WatchedPath log_directory(std::string directory, std::function<std::vector<LogFileInfo>()> files);

// Ends when one of them is lost, with a text that continues "the disk". I/O errors do not end it. `env`
// outlives the call.
runtime::Task<std::string> wait_for_path_loss(runtime::Env* env, std::vector<WatchedPath> paths);

}  // namespace claudefs::store
