// Compares the table of range leases with a bitmap for each session.
#include "meta/service/range_table.h"

#include <gtest/gtest.h>

#include <bitset>
#include <random>

namespace claudefs::meta {
namespace {

TEST(RangeTable, AgreesWithBitmaps) {
  constexpr InodeId kFile{7};
  using Bytes = std::bitset<128>;
  for (u64 seed = 0; seed < 100; ++seed) {
    std::mt19937_64 random(seed);
    RangeTable table;
    std::map<SessionId, Bytes> model;
    for (int step = 0; step < 200; ++step) {
      const SessionId session{1 + random() % 4};
      const ByteRange range{random() % 110, random() % 12};
      const Bytes bytes = Bytes((1u << range.length) - 1) << range.offset;
      std::vector<SessionId> conflicts;
      for (const auto& [other, held] : model)
        if (other != session && (held & bytes).any()) conflicts.push_back(other);
      ASSERT_EQ(table.conflicts(kFile, session, range), conflicts) << seed;
      const RangeSet* const own = table.find(kFile, session);
      ASSERT_EQ(own != nullptr, model.contains(session));
      if (own != nullptr) ASSERT_EQ(own->overlap(range), (model[session] & bytes).count()) << seed;
      if (random() % 10 == 0) {
        table.drop_session(session);
        model.erase(session);
      } else if (conflicts.empty() || seed % 4 == 0) {  // reclaimed leases may overlap
        table.add(kFile, session, range, {});
        model[session] |= bytes;
      }
    }
  }
}

}  // namespace
}  // namespace claudefs::meta
