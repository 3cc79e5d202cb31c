// Writes small files whole.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "runtime/env.h"

namespace claudefs::runtime {

// After a crash the file is the old one or the new one, and after this call the new one. A crash may leave
// `path`.tmp behind. `disk` outlives the call.
inline Task<Result<void>> replace_file(Disk* disk, std::string path, Buffer content) {
  const std::string temporary = path + ".tmp";
  const std::unique_ptr<File> file = co_await disk->open(temporary, OpenMode::create);
  co_await file->truncate(0);
  co_await file->write_at(0, std::vector<Buffer>(1, content));
  co_await file->flush();
  co_await disk->rename(temporary, path);
  const std::size_t name = path.rfind('/');
  const std::string directory =
      name == std::string::npos ? "." : path.substr(0, std::max<std::size_t>(name, 1));
  co_await disk->sync_directory(directory);
  co_return Result<void>();
}

}  // namespace claudefs::runtime
