// Goal: remembered extents are those of the rows, and a second reader costs no scan.
// Method: random changes and questions; each answer is compared with that of the rows.
#include "meta/service/extent_answers.h"

#include <gtest/gtest.h>

#include "meta/extent_places.h"
#include "meta/tests/one_shard.h"
#include "sim/random_stream.h"

namespace claudefs::meta::testing {
namespace extent_answers_test {

struct CountedRows final : ReadContext {
  explicit CountedRows(const ReadContext& rows) : below(rows) {}
  std::optional<std::string> get(std::string_view key) const override {
    ++count;
    return below.get(key);
  }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    below.scan(prefix, first, [&](std::string_view key, std::string_view value) {
      ++count;
      return visit(key, value);
    });
  }
  ShardId shard() const override { return below.shard(); }
  u16 shard_count() const override { return below.shard_count(); }
  const ReadContext& below;
  mutable u64 count = 0;
};

struct AnswersRig {
  explicit AnswersRig(u64 max_bytes = 32_MiB) : answers(max_bytes) {
    shard.machine->set_extent_listener([this](InodeId changed) { answers.forget(changed); });
  }
  Extent chunk(u64 offset, u64 length) {
    ChunkRef ref{.hint = {SegmentId{1 + ++chunks / 16}}, .chunk_length = static_cast<u32>(length)};
    std::memcpy(ref.hash.bytes.data(), &chunks, sizeof chunks);
    return {offset, length, ref};
  }
  void write(u64 begin, u64 end, u64 length, bool keep_data_version = false) {
    CommitWrite op;
    op.inode = file;
    op.keep_data_version = keep_data_version;
    for (u64 at = begin; at < end; at += length) op.extents.push_back(chunk(at, length));
    ASSERT_TRUE(shard.run(op));
  }
  GetExtentsReply ask(const GetExtents& op) {
    return wire::decode<GetExtentsReply>(answers.read(rows, op).value().reply).value();
  }
  u64 rows_for_all(u64 size, u64 step) {
    rows.count = 0;
    for (u64 at = 0; at < size; at += step) ask({file, at, step});
    return rows.count;
  }

  OneShard shard;
  InodeId file = shard.run(Create{kRootInode, "f"})->inode.id;
  ExtentAnswers answers;
  CountedRows rows{shard.machine->reader()};
  u64 chunks = 0;
};

TEST(ExtentAnswers, AreThoseOfTheRows) {
  constexpr u64 kSize = 200'000;
  for (u64 seed = 1; seed <= 10; ++seed) {
    sim::RandomStream random(seed, "answers");
    AnswersRig rig(seed % 2 == 0 ? 8_KiB : 1_MiB);
    for (int step = 0; step < 1000; ++step) {
      const u64 at = random.between(0, kSize), length = random.between(0, kSize / 2);
      if (const u64 choice = random.between(0, 50); choice <= 1)
        rig.write(at, at + length / 2, random.between(500, 9000), choice == 0);
      else if (choice == 2)
        ASSERT_TRUE(rig.shard.run(SetAttributes{.inode = rig.file, .size = random.coin() ? at : at / 8 * 7}));
      const GetExtents op{rig.file, at, step % 9 == 0 ? ~u64{0} : length,
                          static_cast<u32>(random.between(1, 40))};
      const GetExtentsReply got = rig.ask(op), wanted = rig.shard.ask(op).value();
      ASSERT_EQ(got.inode, wanted.inode);
      ASSERT_EQ(got.extents, wanted.extents) << seed << " " << step;
      ASSERT_TRUE(got.truncated == wanted.truncated ||
                  (got.truncated && got.extents.size() == op.extents_max));
      ASSERT_LE(rig.answers.bytes(), seed % 2 == 0 ? 8_KiB : 1_MiB);
    }
  }
}

TEST(ExtentAnswers, ASecondReaderOfAGiBReadsFewerThan100Rows) {
  AnswersRig rig;
  for (u64 at = 0; at < 1_GiB; at += 64_MiB) rig.write(at, at + 64_MiB, 128_KiB);
  EXPECT_GT(rig.rows_for_all(1_GiB, 64_MiB), 8192u);
  const InodeId model = std::exchange(rig.file, rig.shard.run(Create{kRootInode, "other"})->inode.id);
  rig.write(0, 1_MiB, 128_KiB);
  rig.file = model;
  EXPECT_LT(rig.rows_for_all(1_GiB, 50'000'001), 100u);
}

TEST(ExtentAnswers, PlacesFollowTheExtentsAndOlderClientsSkipThem) {
  AnswersRig rig;
  rig.write(0, 4_MiB, 128_KiB);
  const ExtentAnswers::Answer answer = rig.answers.read(rig.rows, {rig.file, 0, 4_MiB}).value();
  EXPECT_EQ(answer.segments, (std::vector{SegmentId{1}, SegmentId{2}, SegmentId{3}}));
  const Buffer reply = append_places(answer.reply, Buffer::copy_of(std::string_view("here")));
  EXPECT_EQ(wire::decode<PlacedExtentsReply>(reply)->places.text(), "here");
  EXPECT_EQ(wire::decode<GetExtentsReply>(reply)->extents.size(), 32u);
}

}  // namespace extent_answers_test
}  // namespace claudefs::meta::testing
