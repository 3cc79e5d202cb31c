// Goal: streams get their content ahead, and other reads cause little that nobody uses. Method: the reads
// that the kernel sends for programs of each kind.
#include "client/detail/read/read_sequences.h"

#include <gtest/gtest.h>

#include <random>

namespace claudefs::client {
namespace {

class ReadSequencesTest : public ::testing::Test {
 protected:
  static constexpr ReadSequences::Limits kLimits{8_MiB, 20_MiB};
  // Returns how far to read ahead.
  u64 read(ReadSequences& of, u64 offset, u64 length) {
    all_read += length;
    return of.note({offset, offset + length, file_size, all_read}, kLimits).ahead;
  }
  u64 read(u64 offset, u64 length) { return read(file, offset, length); }

  ReadSequences file;
  u64 file_size = 16_GiB, all_read = 0;
};

TEST_F(ReadSequencesTest, ARecordOrTheHeadOfALargeFileCausesNothing) {
  EXPECT_EQ(read(0, 16_KiB), 0u);
  EXPECT_EQ(read(16_KiB, 32_KiB), 0u);
  EXPECT_EQ(read(1_GiB, 8_KiB), 0u);
  EXPECT_EQ(read(1_GiB + 8_KiB, 128_KiB), 0u);
  EXPECT_EQ(read(1_GiB + 136_KiB, 128_KiB), 0u);
}

TEST_F(ReadSequencesTest, ACopyAndASmallFileComeAheadAtOnce) {
  EXPECT_EQ(read(0, 128_KiB), 1_MiB);
  ReadSequences small;
  file_size = 400_KiB;
  EXPECT_GE(read(small, 0, 16_KiB), file_size);
}

TEST_F(ReadSequencesTest, AStreamInTheMiddleGetsWhatItHasUsed) {
  for (u64 used = 0; used < 20_MiB; used += 4_KiB)
    ASSERT_EQ(read(1_GiB + used, 4_KiB), used < 256_KiB ? 0 : std::min(used, kLimits.each)) << used;
}

TEST_F(ReadSequencesTest, AProgramThatReadsBackwardsIsNoticed) {
  for (u64 done = 0; done < 1_MiB; done += 8_KiB) {
    const ReadSequences::Read next{1_GiB - done - 8_KiB, 1_GiB - done, file_size, done + 8_KiB};
    ASSERT_EQ(file.note(next, kLimits).goes_backwards(), done >= 256_KiB) << done;
  }
}

TEST_F(ReadSequencesTest, LargeReadsMayOvertakeEachOther) {
  u64 ahead = 0;
  for (u64 i = 0; i < 40; ++i) ahead = read((i ^ 1) * 1_MiB, 1_MiB);
  EXPECT_EQ(ahead, kLimits.each);
}

TEST_F(ReadSequencesTest, LargeReadsAtRandomCauseNextToNothing) {
  std::mt19937_64 random(1);
  for (const u64 length : {128_KiB, 1_MiB}) {
    u64 ahead = 0;
    for (int i = 0; i < 10'000; ++i) ahead += read(random() % (1_GiB / length) * length, length);
    EXPECT_LT(ahead, 10'000 * length / 10) << length;
  }
}

TEST_F(ReadSequencesTest, StreamsOfOneFileOrOfManyShareTheCache) {
  for (const u64 count : {1, 16}) {
    std::vector<ReadSequences> files(count);
    for (u64 at = 0; at < 32_MiB; at += 128_KiB)
      for (u64 stream = 0; stream < 16; ++stream) {
        const u64 ahead = read(files[stream % count], stream / count * 1_GiB + at, 128_KiB);
        if (at >= 4_MiB) ASSERT_NEAR(static_cast<double>(ahead * 16) / kLimits.all, 1, 0.1) << at;
      }
    u64 alone = 0;
    for (u64 at = 32_MiB; at < 64_MiB; at += 128_KiB) alone = read(files[0], at, 128_KiB);
    EXPECT_EQ(alone, kLimits.each);
  }
}

}  // namespace
}  // namespace claudefs::client
