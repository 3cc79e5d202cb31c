// The history of the cluster's main figures, and the forecast from it.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "base/fields.h"
#include "base/ids.h"

namespace claudefs::events {

// Positions in Sample::values. Stored: only append.
enum Figure : u8 {
  kUsableTotal,
  kUsableFree,
  kRawTotal,
  kRawUsed,
  kLogical,
  kStored,
  kInodes,
  kNodesUp,
  kReadBytes,  // this and the next three are per second
  kWrittenBytes,
  kMilliOperations,
  kBusyMicroseconds,
  kFigureCount
};

struct Sample {
  i64 time = 0;
  std::vector<u64> values;
  static auto fields(auto& self) { return field_list(self.time, self.values); }
  u64 operator[](Figure figure) const { return figure < values.size() ? values[figure] : 0; }
};

// Stored: never renumber.
enum class Series : u8 { minutes = 0, hours = 1 };
constexpr i64 step_of(Series series) { return series == Series::minutes ? 60 : 3600; }
constexpr i64 slots_of(Series series) { return series == Series::minutes ? 24 * 60 : 31 * 24; }

inline constexpr i64 kGrowthWindow = i64{7} * 86'400;
// The least-squares slope of the usable space in use. Nothing if the samples span less than six hours.
std::optional<double> growth_per_day(const std::vector<Sample>& samples);

}  // namespace claudefs::events
