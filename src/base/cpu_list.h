// The list format of cpuset(7) and taskset(1), such as "0-3,8,16-30:2". NUMA nodes use it too.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace claudefs {

using CpuSet = std::set<unsigned>;
inline constexpr unsigned kMaxCpus = 8192;  // as Linux

std::optional<CpuSet> parse_cpu_list(std::string_view text);  // never an empty set
std::string format_cpu_list(const CpuSet& cpus);

}  // namespace claudefs
