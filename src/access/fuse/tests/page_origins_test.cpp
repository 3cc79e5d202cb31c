// Goal: PageOrigins knows the origin of each byte. Method: seeded operations on it and on an array.
#include "access/fuse/kernel/page_origins.h"

#include <gtest/gtest.h>

#include "access/fuse/kernel/origin_log.h"
#include "sim/random_stream.h"
#include "wire/codec.h"

namespace claudefs::access::fuse {
namespace {

class PageOriginsTest : public ::testing::Test {
 protected:
  using Kind = PageOrigins::Kind;
  static constexpr u64 kBytes = 64;
  struct Origin {
    Kind kind = Kind::file;
    u64 content = 0;  // of a copy: its byte, or its place in a chunk
    bool may_be_zeroed = false, is_cached = true;
    bool operator==(const Origin&) const = default;
  };
  struct Byte {
    std::optional<Origin> origin;
    u64 epoch = 0;
  };

  static u64 content_at(const meta::Extent& extent, u64 at) {
    at -= extent.offset;
    if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content))
      return 256 + chunk->offset_in_chunk + at;
    const Buffer& bytes = std::get<meta::InlineData>(extent.content).bytes;
    return at < bytes.size() ? static_cast<u64>(bytes.data()[at]) : 0;
  }
  meta::ByteRange draw_range() {
    const u64 offset = random_.between(0, kBytes - 1);
    return {offset, random_.between(1, std::min<u64>(kBytes - offset, 24))};
  }
  meta::Extent draw_extent(meta::ByteRange range) {
    if (random_.coin())
      return {
          range.offset, range.length,
          meta::ChunkRef{.chunk_length = 4096, .offset_in_chunk = static_cast<u32>(random_.between(0, 999))}};
    Buffer bytes = Buffer::allocate(random_.between(0, range.length));  // the rest is zeros
    random_.fill_secret(bytes.mutable_span());
    return {range.offset, range.length, meta::InlineData{bytes}};
  }
  void each_in(meta::ByteRange range, const std::function<void(Byte&, u64)>& change) {
    for (u64 at = range.offset; at < range.offset + range.length; ++at) change(bytes_[at], at);
  }

  void change() {
    const meta::ByteRange range = draw_range();
    const meta::Extent extent = draw_extent(range);
    const bool coin = random_.coin();
    switch (random_.between(0, 6)) {
      case 0:
        origins_.set(range, coin ? Kind::file : Kind::lost);
        return each_in(range,
                       [&](Byte& byte, u64) { byte = {Origin{coin ? Kind::file : Kind::lost}, epoch_}; });
      case 1:
        origins_.set_copy(extent, coin);
        return each_in(range, [&](Byte& byte, u64 at) {
          byte = {Origin{Kind::copy, content_at(extent, at), coin}, epoch_};
        });
      case 2:
        origins_.fill_gaps(range);
        return each_in(range, [&](Byte& byte, u64) { byte = byte.origin ? byte : Byte{Origin{}, epoch_}; });
      case 3:
        origins_.freeze(extent, coin ? Kind::copy : Kind::lost);
        return each_in(range, [&](Byte& byte, u64 at) {
          if (!byte.origin || byte.origin->kind != Kind::file) return;
          byte.origin->kind = coin ? Kind::copy : Kind::lost;
          byte.origin->content = coin ? content_at(extent, at) : 0;
        });
      case 4:
        epoch_ = origins_.begin_invalidation();
        return;
      case 5: {
        const u64 ended = random_.between(epoch_ - std::min<u64>(epoch_, 2), epoch_);
        origins_.end_invalidation(range, ended);
        return each_in(range, [&](Byte& byte, u64) {
          if (byte.origin && byte.epoch < ended) byte.origin->is_cached = false;
        });
      }
      default:
        origins_.drop_uncached();
        return each_in({0, kBytes}, [&](Byte& byte, u64) {
          if (byte.origin && byte.origin->kind == Kind::file && !byte.origin->is_cached) byte = {};
        });
    }
  }

  void compare(meta::ByteRange range) {
    std::array<std::optional<Origin>, kBytes> found;
    for (const PageOrigins::Piece& piece : origins_.in(range))
      for (u64 at = piece.extent.offset; at < piece.end(); ++at)
        found[at] = {piece.kind, piece.kind == Kind::copy ? content_at(piece.extent, at) : 0,
                     piece.may_be_zeroed, piece.is_cached};
    const meta::ByteRange copies = origins_.cached_copies();
    bool is_file = true, any_cached = false, any_copy = false;
    std::optional<u64> first_of_file;
    for (u64 at = 0; at < kBytes; ++at) {
      const std::optional<Origin>& origin = bytes_[at].origin;
      const bool is_inside = at >= range.offset && at < range.offset + range.length;
      ASSERT_TRUE(found[at] == (is_inside ? origin : std::nullopt)) << at;
      const bool of_file = origin && origin->kind == Kind::file, is_cached = origin && origin->is_cached;
      any_copy |= is_cached && !of_file;
      if (is_cached && !of_file) ASSERT_TRUE(at >= copies.offset && at < copies.offset + copies.length) << at;
      if (!is_inside) continue;
      is_file &= of_file;
      any_cached |= is_cached;
      if (of_file && !first_of_file) first_of_file = at;
    }
    ASSERT_EQ(origins_.is_file(range), is_file);
    ASSERT_EQ(origins_.any_cached(range), any_cached);
    ASSERT_EQ(origins_.cached_copy_bytes() != 0, any_copy);
    ASSERT_EQ(origins_.first_of_file(range).transform([](meta::ByteRange part) { return part.offset; }),
              first_of_file);
  }

  sim::RandomStream random_{1, "origins"};
  PageOrigins origins_;
  std::array<Byte, kBytes> bytes_;
  u64 epoch_ = 0;
};

TEST_F(PageOriginsTest, AgreesWithAnArray) {
  for (int step = 0; step < 20'000; ++step) {
    if (step % 40 == 0) {
      origins_ = {};
      bytes_ = {};
      epoch_ = 0;
    }
    change();
    ASSERT_NO_FATAL_FAILURE(compare(step % 2 == 0 ? meta::ByteRange{0, kBytes} : draw_range())) << step;
  }
}

TEST_F(PageOriginsTest, ItsLogRestoresItAndStaysShort) {
  const auto memory = std::make_shared<std::vector<std::byte>>(client::RecordStore::kMinMemory * 4);
  client::RecordStore records({*memory, memory});
  OriginLog log;
  for (int step = 1; step <= 20'000; ++step) {
    change();
    if (random_.coin() && step % 500 != 0) continue;
    log.update(records, InodeId{7}, origins_);
    records.commit();
    if (step % 500 != 0) continue;
    const auto left = std::make_shared<std::vector<std::byte>>(*memory);
    const client::RecordStore successor({*left, left});
    const auto& entries = successor.found(client::RecordKind::page_origins);
    ASSERT_LT(entries.size(), 2000u);
    PageOrigins restored;
    restored.set({0, kBytes}, Kind::file);
    for (const client::RecordStore::Found& found : entries) {
      const auto entry = wire::decode<OriginLog::Entry>(found.body).value();
      for (const PageOrigins::Piece& piece : entry.pieces) restored.add(piece);
    }
    for (u64 at = 0; at < kBytes; ++at) {
      const PageOrigins::Piece piece = restored.in({at, 1}).at(0);
      const Origin expected = bytes_[at].origin.value_or(Origin{});
      ASSERT_EQ(piece.kind, expected.kind) << step;
      ASSERT_EQ(piece.may_be_zeroed, expected.may_be_zeroed) << step;
      if (piece.kind == Kind::copy) ASSERT_EQ(content_at(piece.extent, at), expected.content) << step;
    }
  }
}

TEST_F(PageOriginsTest, LosesOnlyTheOldestCopiesOfPagesThatAreGone) {
  const Buffer content = Buffer::zeros(1_MiB);
  origins_.set_copy({0, 1_MiB, meta::InlineData{content}});
  const u64 end = 2 * PageOrigins::kMaxUncachedBytes;
  for (u64 offset = 1_MiB; offset < end; offset += 1_MiB) {
    origins_.set_copy({offset, 1_MiB, meta::InlineData{content}});
    origins_.end_invalidation({offset, 1_MiB}, origins_.begin_invalidation());
  }
  EXPECT_EQ(origins_.in({0, 1}).at(0).kind, Kind::copy);
  EXPECT_EQ(origins_.in({1_MiB, 1}).at(0).kind, Kind::lost);
  EXPECT_EQ(origins_.in({end - 1, 1}).at(0).kind, Kind::copy);
}

}  // namespace
}  // namespace claudefs::access::fuse
