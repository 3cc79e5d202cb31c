// Sizes, durations and tables in the form that people write and read.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/result.h"
#include "base/units.h"

namespace claudefs::manage {

// Parses the value of an option that sets a capacity: 0 (the default) or at least `least` bytes. A number
// without a unit means bytes, which users often do not intend, so errors name the option and suggest what was
// meant.
Result<u64> parse_capacity(std::string_view option, std::string_view text, u64 least);
// The same for bytes a second, which may end in "/s".
Result<u64> parse_byte_rate(std::string_view option, std::string_view text, u64 least);
std::string format_size(u64 bytes);          // "1.50 GiB"
std::string format_rate(double per_second);  // "12,345"
// Aligns the columns. The first row is the heading.
std::string format_table(const std::vector<std::vector<std::string>>& rows);
// HOST:PORT[/VOLUME]
struct MountSource {
  std::string address;
  std::string volume = "default";
};
Result<MountSource> parse_mount_source(std::string_view text);
// Names may contain line breaks and terminal escapes.
std::string printable_path(std::string_view path);
std::string absolute_path(const std::string& path);

}  // namespace claudefs::manage
