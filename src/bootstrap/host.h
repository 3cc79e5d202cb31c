// This machine's name, and small files on its disks. The calls block.
#pragma once

#include <string>

#include "base/result.h"

namespace claudefs::bootstrap {

std::string host_name();
std::string parent_of(const std::string& path);
Result<std::string> read_file(const std::string& path);
// Writes the whole file or nothing, even if power is lost. `mode` is the file's mode.
Result<void> write_file(const std::string& path, const std::string& content, unsigned mode = 0644);
// Makes new and renamed entries of a directory durable.
Result<void> sync_directory(const std::string& path);

}  // namespace claudefs::bootstrap
