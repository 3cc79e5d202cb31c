// Goal: an IdTable behaves like a map, and its observer knows its rows. Method: random calls, with a model.
#include "base/id_table.h"

#include <gtest/gtest.h>

#include <map>
#include <random>
#include <set>

#include "base/id_map.h"

namespace claudefs {
namespace {

struct ObservedRows final : RowObserver<InodeId> {
  void on_insert(InodeId id) override { EXPECT_TRUE(ids.insert(id).second); }
  void on_erase(InodeId id) override { EXPECT_EQ(ids.erase(id), 1u); }
  std::set<InodeId> ids;
};

TEST(IdTable, behaves_like_a_map_and_tells_its_observer) {
  std::mt19937_64 random(1);
  ObservedRows of_table, of_map;
  {
    IdTable<InodeId, u64> table(&of_table);
    IdMap<InodeId, u64> map(&of_map);
    std::map<InodeId, const u64*> addresses;
    for (u64 step = 0; step < 20'000; ++step) {
      const InodeId id{random() % 200 + (random() % 3 << 44)};
      if (const u64 choice = random() % 1000; choice == 0) {
        table.clear();
        map.clear();
        addresses.clear();
      } else if (choice < 400) {
        table[id] = map[id] = step;
        ASSERT_EQ(addresses.try_emplace(id, &table[id]).first->second, &table[id]);
      } else if (choice < 600) {
        table.erase(id);
        map.erase(id);
        addresses.erase(id);
      }
      ASSERT_EQ(table.find(id) != nullptr, addresses.contains(id));
      if (map.contains(id)) ASSERT_EQ(*table.find(id), map.at(id));
    }
    EXPECT_EQ(table.size(), addresses.size());
    EXPECT_TRUE(std::ranges::equal(table.sorted_ids(), of_table.ids));
    EXPECT_EQ(of_table.ids, of_map.ids);
  }
  EXPECT_TRUE(of_table.ids.empty());
}

}  // namespace
}  // namespace claudefs
