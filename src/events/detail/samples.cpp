#include "events/samples.h"

namespace claudefs::events {

std::optional<double> growth_per_day(const std::vector<Sample>& samples) {
  constexpr i64 kMinSpan = i64{6} * 3600;
  if (samples.empty() || samples.back().time - samples.front().time < kMinSpan) return std::nullopt;
  const auto used = [](const Sample& sample) {
    return static_cast<double>(sample[kUsableTotal]) - static_cast<double>(sample[kUsableFree]);
  };
  double days = 0, bytes = 0, squares = 0, products = 0;
  for (const Sample& sample : samples) {
    const double day = static_cast<double>(sample.time - samples.front().time) / 86'400;
    const double grown = used(sample) - used(samples.front());
    days += day;
    bytes += grown;
    squares += day * day;
    products += day * grown;
  }
  const auto count = static_cast<double>(samples.size());
  return (count * products - days * bytes) / (count * squares - days * days);
}

}  // namespace claudefs::events
