#include "manage/reports/text.h"

#include <filesystem>

#include <fmt/format.h>

namespace claudefs::manage {

Result<u64> parse_capacity(std::string_view option, std::string_view text, u64 least) {
  TRY_ASSIGN(const u64 bytes, parse_size(text));
  if (bytes == 0 || bytes >= least) return bytes;
  const bool has_unit = text.find_first_not_of("0123456789. ") != std::string_view::npos;
  return fail(Errc::invalid_argument,
              fmt::format("{} {} is {}, too little: {}give {} or more", option, text, format_size(bytes),
                          has_unit ? "" : fmt::format("do you mean {0}GiB or {0}MiB? Otherwise ", text),
                          format_size(least)));
}

Result<u64> parse_byte_rate(std::string_view option, std::string_view text, u64 least) {
  if (text.ends_with("/s")) text.remove_suffix(2);
  return parse_capacity(option, text, least);
}

std::string format_size(u64 bytes) {
  static constexpr const char* kUnits[] = {"B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  double value = static_cast<double>(bytes);
  std::size_t unit = 0;
  while (value >= 1024 && unit + 1 < std::size(kUnits)) {
    value /= 1024;
    ++unit;
  }
  return unit == 0 ? fmt::format("{} B", bytes) : fmt::format("{:.2f} {}", value, kUnits[unit]);
}

std::string format_rate(double per_second) {
  std::string digits = fmt::format("{:.0f}", per_second);
  for (std::ptrdiff_t at = static_cast<std::ptrdiff_t>(digits.size()) - 3; at > 0; at -= 3)
    digits.insert(static_cast<std::size_t>(at), ",");
  return digits;
}

std::string format_table(const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::size_t> widths;
  for (const auto& row : rows) {
    widths.resize(std::max(widths.size(), row.size()));
    for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string out;
  for (const auto& row : rows) {
    std::string line;
    for (std::size_t i = 0; i < row.size(); ++i)
      line += i == 0 ? fmt::format("{:<{}}", row[i], widths[i]) : fmt::format("  {:>{}}", row[i], widths[i]);
    out += line + "\n";
  }
  return out;
}

Result<MountSource> parse_mount_source(std::string_view text) {
  MountSource source;
  const std::size_t slash = text.find('/');
  source.address = std::string(text.substr(0, slash));
  if (slash != std::string_view::npos && slash + 1 < text.size())
    source.volume = std::string(text.substr(slash + 1));
  const std::size_t colon = source.address.rfind(':');
  if (colon == std::string::npos || colon == 0 || colon + 1 == source.address.size())
    return fail(Errc::invalid_argument,
                fmt::format("'{}' is no address; write HOST:PORT or HOST:PORT/VOLUME", text));
  return source;
}

std::string printable_path(std::string_view path) {
  std::string out;
  for (const char each : path) {
    const auto byte = static_cast<unsigned char>(each);
    out +=
        byte < 0x20 || byte == 0x7f || each == '\\' ? fmt::format("\\x{:02x}", byte) : std::string(1, each);
  }
  return out;
}

std::string absolute_path(const std::string& path) {
  std::error_code error;
  std::filesystem::path p = std::filesystem::absolute(path, error).lexically_normal();
  std::string out = p.string();
  while (out.size() > 1 && out.back() == '/') out.pop_back();
  return out;
}

}  // namespace claudefs::manage
