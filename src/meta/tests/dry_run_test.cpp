// Goal: a dry run shows its own writes over the state, and leaves the state alone. Method: random writes to a
// dry run over another one, compared with a map.
#include "meta/detail/dry_run.h"

#include <random>

#include "meta/tests/cluster.h"

namespace claudefs::meta::testing {
namespace dry_run_test {

using Rows = std::vector<std::pair<std::string, std::string>>;

Rows scanned(const ReadContext& state, const std::string& first, std::size_t most) {
  Rows out;
  state.scan("~", first, [&](std::string_view key, std::string_view value) {
    out.emplace_back(key, value);
    return out.size() < most;
  });
  return out;
}

TEST(DryRun, shows_its_writes_over_the_state) {
  Cluster cluster(1, 1, 1);
  for (u64 seed = 0; seed < 200; ++seed) {
    std::mt19937_64 random(seed);
    const auto any_key = [&] { return fmt::format("~{}", random() % 10); };
    DryRun below(cluster.state(ShardId{0}), {}), above(below, {});
    std::map<std::string, std::string> model;
    for (int i = 0; i < 16; ++i) {
      DryRun& at = i < 8 ? below : above;
      const std::string key = any_key();
      at.put(key, model[key] = std::to_string(i));
      if (random() % 3 != 0) continue;
      at.remove(key);
      model.erase(key);
    }
    const std::string first = any_key();
    const std::size_t most = 1 + random() % 8;
    Rows expected(model.lower_bound(first), model.end());
    expected.resize(std::min(most, expected.size()));
    ASSERT_EQ(scanned(above, first, most), expected) << seed;
    ASSERT_EQ(above.get(first).value_or(""), model[first]) << seed;
  }
  EXPECT_TRUE(scanned(cluster.state(ShardId{0}), "~", 1).empty());
}

}  // namespace dry_run_test
}  // namespace claudefs::meta::testing
