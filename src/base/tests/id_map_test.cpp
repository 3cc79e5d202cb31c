// Goal: what an IdMap remembers never shows. Method: random calls, compared with a std::map.
#include "base/id_map.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "base/ids.h"

namespace claudefs {
namespace {

TEST(IdMap, behaves_like_a_map) {
  std::mt19937_64 random(1);
  IdMap<InodeId, u64> map;
  std::map<InodeId, u64> model;
  for (u64 step = 0; step < 50'000; ++step) {
    const InodeId id{random() % 200 * 16 + (random() % 3 << 44)};  // several for each slot
    const u64 choice = random() % 1000;
    if (choice == 0) {
      map.clear();
      model.clear();
    } else if (choice < 300) {
      map[id] = model[id] = step;
    } else if (choice < 500) {
      map.erase(id);
      model.erase(id);
    } else if (choice < 600) {
      ASSERT_EQ(map.try_emplace(id).second, model.try_emplace(id).second);
    }
    ASSERT_EQ(map.contains(id), model.contains(id));
    if (model.contains(id)) ASSERT_EQ(map.find(id)->second, model.at(id));
  }
  EXPECT_TRUE(std::ranges::equal(map, model));
}

}  // namespace
}  // namespace claudefs
