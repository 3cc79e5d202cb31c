// Goal: decoding gives the encoded value, also across versions. Damaged input is refused and never causes
// undefined behaviour.
#include "wire/codec.h"

#include <gtest/gtest.h>

#include <random>

namespace claudefs::wire {
namespace {

struct Inner {
  InodeId inode;
  std::string name;
  bool operator==(const Inner&) const = default;
  static auto fields(auto& self) { return field_list(self.inode, self.name); }
};
struct Outer {
  u64 big = 0;
  i64 negative = 0;
  u8 small = 0;
  std::optional<Inner> maybe;
  std::vector<Inner> many;
  std::variant<Inner, std::string> either;
  Buffer blob;
  bool operator==(const Outer&) const = default;
  static auto fields(auto& self) {
    return field_list(self.big, self.negative, self.small, self.maybe, self.many, self.either, self.blob);
  }
};
Outer sample() {
  return {.big = UINT64_MAX,
          .negative = INT64_MIN,
          .small = 255,
          .maybe = Inner{InodeId{7}, "seven"},
          .many = {{InodeId{1}, ""}, {InodeId{2}, std::string(300, 'x')}},
          .either = std::string("right"),
          .blob = Buffer::copy_of("bytes")};
}

TEST(Codec, RoundTrips) { EXPECT_EQ(*decode<Outer>(encode(sample())), sample()); }

struct V1 {
  u64 a = 0;
  static auto fields(auto& self) { return field_list(self.a); }
};
struct V2 {
  static constexpr u8 kVersion = 2;
  u64 a = 0;
  u64 b = 9;
  static auto fields(auto& self) { return field_list(self.a, self.b); }
};
struct V3 {
  static constexpr u8 kVersion = 3;
  static constexpr u8 kLeastVersion = 3;
  u64 a = 0;
  static auto fields(auto& self) { return field_list(self.a); }
};
TEST(Codec, OlderAndNewerPeersUnderstandEachOther) {
  EXPECT_EQ(decode<V1>(encode(V2{5, 6}))->a, 5u);
  EXPECT_EQ(decode<V2>(encode(V1{5}))->b, 9u);
  EXPECT_EQ(decode<V2>(encode(V3{5})).error().code, Errc::wrong_version);
}

TEST(Codec, EveryTruncationIsRefused) {
  const Buffer whole = encode(sample());
  for (std::size_t n = 0; n < whole.size(); ++n)
    EXPECT_EQ(decode<Outer>(whole.span().first(n)).error().code, Errc::corrupt) << n;
}

std::string plain_varint(u64 v) {
  std::string out;
  for (; v >= 0x80; v >>= 7) out.push_back(static_cast<char>(v | 0x80));
  out.push_back(static_cast<char>(v));
  return out;
}

// Reader and writer work on words where there is room, and on bytes near an end.
TEST(Codec, VarintsOfEveryLengthAreTheSameAtEveryPlace) {
  std::mt19937_64 random(7);
  for (unsigned bits = 0; bits < 64; ++bits) {
    const u64 least = u64{1} << bits;
    for (const u64 v : {least - 1, least, least | (random() & (least - 1)), least | (least - 1)})
      for (std::size_t around = 0; around < 12; ++around) {
        const std::string before(245 + around, 'b'), after(around, '\xff');  // a writer grows at 256 bytes
        Writer out;
        out.raw(as_bytes(before));
        out.varint(v);
        out.raw(as_bytes(after));
        const std::string bytes = std::move(out).take();
        ASSERT_EQ(bytes, before + plain_varint(v) + after) << v;
        Reader in(as_bytes(bytes).subspan(before.size()));
        ASSERT_EQ(in.varint(), v);
        ASSERT_EQ(in.left(), after.size()) << v;
      }
  }
}

TEST(Codec, AVarintThatDoesNotEndOrFitIsRefused) {
  std::vector<std::string> bad{std::string(9, '\xff') + '\x02'};
  for (std::size_t length = 0; length < 13; ++length) bad.emplace_back(length, '\x80');
  for (const std::string& bytes : bad) {
    Reader in(as_bytes(bytes));
    EXPECT_EQ(in.varint(), 0u);
    EXPECT_FALSE(in.ok()) << bytes.size();
    EXPECT_EQ(in.byte(), 0);
  }
}

TEST(Codec, RandomDamageNeverCrashes) {
  std::mt19937_64 random(1);
  const Buffer whole = encode(sample());
  for (int i = 0; i < 20000; ++i) {
    Buffer hurt = Buffer::copy_of(whole.span());
    for (int k = 0; k < 3; ++k) hurt.data()[random() % hurt.size()] = static_cast<std::byte>(random());
    (void)decode<Outer>(hurt).has_value();
  }
}

}  // namespace
}  // namespace claudefs::wire
