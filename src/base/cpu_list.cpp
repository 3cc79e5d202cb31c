#include "base/cpu_list.h"

#include <charconv>

namespace claudefs {

std::optional<CpuSet> parse_cpu_list(std::string_view text) {
  const auto take = [&text](char sign) {
    if (!text.starts_with(sign)) return false;
    text.remove_prefix(1);
    return true;
  };
  const auto number = [&text](unsigned& out) {
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out);
    text.remove_prefix(static_cast<std::size_t>(end - text.data()));
    return error == std::errc() && out < kMaxCpus;
  };
  CpuSet cpus;
  do {
    unsigned first = 0, stride = 1;
    if (!number(first)) return std::nullopt;
    unsigned last = first;
    if (take('-') && (!number(last) || (take(':') && !number(stride)))) return std::nullopt;
    if (last < first || stride == 0) return std::nullopt;
    for (unsigned cpu = first; cpu <= last; cpu += stride) cpus.insert(cpu);
  } while (take(','));
  if (!text.empty()) return std::nullopt;
  return cpus;
}

std::string format_cpu_list(const CpuSet& cpus) {
  std::string text;
  for (const unsigned cpu : cpus) {
    if (!cpus.contains(cpu - 1))
      text += (text.empty() ? "" : ",") + std::to_string(cpu);
    else if (!cpus.contains(cpu + 1))
      text += "-" + std::to_string(cpu);
  }
  return text;
}

}  // namespace claudefs
