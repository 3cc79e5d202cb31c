// Goal: the eviction policy beats eviction by age where it should, and the advice follows the working set.
#include <gtest/gtest.h>

#include "data/read_trace.h"
#include "data/tests/flash_traces.h"

namespace claudefs::data::flash_traces {

double gain_over_age(const Trace& trace) {
  const double rate = hit_rate(trace, FlashModel::Policy::by_frequency);
  EXPECT_LE(rate, optimal_hit_rate(trace));
  return rate - hit_rate(trace, FlashModel::Policy::by_age);
}

TEST(FlashPolicy, HitRatesBesideEvictionByAge) {
  EXPECT_GT(gain_over_age(epochs(300, 150)), 0.3);
  EXPECT_GT(gain_over_age(epochs(300, 450)), 0.15);
  EXPECT_GT(gain_over_age(scan_beside_hot_set(300)), 0.15);
  EXPECT_GT(gain_over_age(zipf(300)), 0.05);
  EXPECT_GT(gain_over_age(newest_data(300)), -0.05);
}

TEST(FlashPolicy, CountsSaturateSurviveGrowthAndFade) {
  FrequencySketch sketch;
  for (int i = 0; i < 40; ++i) sketch.add(SegmentId{7});
  sketch.set_capacity(1000);
  EXPECT_EQ(sketch.count(SegmentId{7}), 15u);
  EXPECT_EQ(sketch.count(SegmentId{8}), 0u);
  for (int i = 0; i < 10'000; ++i) sketch.age();
  EXPECT_EQ(sketch.count(SegmentId{7}), 7u);
}

TEST(FlashPolicy, ASampleOfOneSizePredictsOthers) {
  const Trace trace = epochs(1000, 1500);
  const auto run = [&](double flash) {
    ReadTrace all{.flash_bytes = 700 * 2_MiB, .evicted_bytes = 9300 * 2_MiB};
    FlashModel model(flash);
    for (const auto& [segment, is_write] : trace.accesses) {
      if (is_write)
        model.write(segment);
      else
        all.reads.push_back({segment, 2_MiB, model.read(segment)});
    }
    return all;
  };
  ReadTrace sample = run(1000);
  sample.one_in = 8;
  std::erase_if(sample.reads, [](const auto& read) { return read.segment.value % 8 != 0; });
  for (const double flash : {500, 2000, 4000}) {
    ReadRates actual, predicted;
    const ReadTrace all = run(flash);
    for (const auto& read : all.reads) actual.add(all, read, read.on_flash);
    replay_reads(sample, flash * 2_MiB, predicted);
    EXPECT_NEAR(predicted.hit_rate(), actual.hit_rate(), 0.1) << flash;
  }
}

}  // namespace claudefs::data::flash_traces
