// Prints the hit rates of flash under eviction by age, under the current policy, and at the offline optimum.
#include <cstdio>

#include "data/tests/flash_traces.h"

int main() {
  using namespace claudefs::data::flash_traces;
  using Policy = claudefs::data::FlashModel::Policy;
  constexpr claudefs::u64 kFlash = 4000;
  const std::pair<const char*, Trace> traces[] = {
      {"epochs, half the flash", epochs(kFlash, kFlash / 2)},
      {"epochs, 1.5 times the flash", epochs(kFlash, kFlash * 3 / 2)},
      {"scan beside a hot set", scan_beside_hot_set(kFlash)},
      {"Zipf 0.9", zipf(kFlash)},
      {"newest data only", newest_data(kFlash)},
  };
  std::printf("%-30s%10s%10s%10s\n", "hit rate, %", "by age", "current", "optimum");
  for (const auto& [name, trace] : traces)
    std::printf("%-30s%10.1f%10.1f%10.1f\n", name, 100 * hit_rate(trace, Policy::by_age),
                100 * hit_rate(trace, Policy::by_frequency), 100 * optimal_hit_rate(trace));
}
