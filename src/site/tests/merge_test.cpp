#include "site/merge.h"

#include <gtest/gtest.h>

#include "site/id_map.h"

namespace claudefs::site {
namespace {

const ObjectId kF = derive_id("f"), kG = derive_id("g"), kA = derive_id("a"), kB = derive_id("b");

bool is_valid_tree(const Tree& tree) {
  std::set<Place> taken;
  for (const auto& [id, object] : tree) {
    if (id != kRootObject && exists(object) && places_of(object).empty()) return false;
    for (const Place& place : places_of(object))
      if (!taken.insert(place).second || !is_directory(object_of(tree, place.parent)) ||
          path_of(tree, place).starts_with("..."))
        return false;
  }
  return true;
}

std::set<u64> versions_in(const Tree& tree) {
  std::set<u64> versions;
  for (const auto& [id, object] : tree)
    if (content_of(object).type == FileType::regular) versions.insert(content_of(object).version);
  return versions;
}

struct Model {
  void set(ObjectId id, const std::string& key, std::string value) {
    author.write(tree[id][key], std::move(value), Hlc{time}, 0);
  }
  void edit(ObjectId id) { set(id, kContent, wire::encode_text(Content{FileType::regular, time})); }
  void remove(ObjectId id) {
    set(id, kContent, wire::encode_text(Content{FileType::none, names_digest(tree[id])}));
  }
  void move(ObjectId id, const Place& to) {
    set(id, kName,
        wire::encode_text(
            Name{to, is_directory(tree[id]) ? std::optional(names_of(tree[id])[kName]) : std::nullopt}));
  }
  void create(const Place& place, ObjectId id) {
    move(id, place);
    edit(id);
  }
  void create(const Place& place) { create(place, derive_id(std::to_string(time))); }
  void mkdir(const Place& place, ObjectId id) {
    set(id, kName, wire::encode_text(Name{place}));
    set(id, kContent, wire::encode_text(Content{FileType::directory}));
  }
  bool pull(const Model& other) {
    Merged merged = merge(tree, other.tree, author);
    EXPECT_TRUE(merged.torn.empty());
    for (const Conflict& conflict : merged.conflicts) kinds.insert(conflict.kind);
    return std::exchange(tree, merged.tree) != merged.tree;
  }

  Author author;
  Tree tree;
  u64 time = 1;
  std::set<ConflictKind> kinds;
};

const std::map<std::string, std::function<void(Model&)>> kOperations{
    {"edit f", [](Model& m) { m.edit(kF); }},
    {"chmod f", [](Model& m) { m.set(kF, kMode, std::to_string(m.time / 100)); }},
    {"rm f", [](Model& m) { m.remove(kF); }},
    {"mv f x", [](Model& m) { m.move(kF, {kRootObject, "x"}); }},
    {"mv f a/", [](Model& m) { m.move(kF, {kA, "f"}); }},
    {"rm g", [](Model& m) { m.set(kG, kName, ""); }},
    {"rm g2", [](Model& m) { m.set(kG, "n2", ""); }},
    {"create x", [](Model& m) { m.create({kRootObject, "x"}); }},
    {"replace f",
     [](Model& m) {
       m.remove(kF);
       m.create({kRootObject, "f"});
     }},
    {"journal f",
     [](Model& m) {
       const ObjectId id = derive_id(std::to_string(m.time));
       m.move(id, {kRootObject, "f-journal"});
       m.set(id, kContent, wire::encode_text(Content{FileType::regular, m.time, 512}));
     }},
    {"create a", [](Model& m) { m.create({kRootObject, "a"}); }},
    {"mkdir x", [](Model& m) { m.mkdir({kRootObject, "x"}, directory_id({kRootObject, "x"}, 0)); }},
    {"rmdir a", [](Model& m) { m.remove(kA); }},
    {"mv a b/", [](Model& m) { m.move(kA, {kB, "a"}); }},
    {"mv b a/", [](Model& m) { m.move(kB, {kA, "b"}); }},
};

using History = std::vector<std::pair<u32, std::string>>;  // site and operation, in the order of time

// Nothing if a site could not do that.
std::vector<Model> play(const History& history) {
  Model base{{9, "base"}};
  base.set(kRootObject, kContent, wire::encode_text(Content{FileType::directory}));
  base.mkdir({kRootObject, "a"}, kA);
  base.mkdir({kRootObject, "b"}, kB);
  base.create({kRootObject, "f"}, kF);
  base.time = 2;
  base.create({kRootObject, "g"}, kG);
  base.set(kG, "n2", wire::encode_text(Name{{kRootObject, "g2"}}));
  std::vector<Model> sites(std::ranges::max(history).first + 1, base);
  for (u64 time = 0; const auto& [site, operation] : history) {
    sites[site].author = {site + 1, std::to_string(site)};
    sites[site].time = time += 100;
    kOperations.at(operation)(sites[site]);
    if (!is_valid_tree(sites[site].tree)) return {};
  }
  return sites;
}

void converge_in_all_orders(const History& history) {
  const std::vector<Model> start = play(history);
  std::vector<std::pair<u32, u32>> pulls;
  for (u32 site = 1; site < start.size(); ++site)
    pulls.insert(pulls.end(), {{site - 1, site}, {site, site - 1}});
  std::set<u64> written{2};
  for (const Model& site : start) written.merge(versions_in(site.tree));
  written.erase(1);
  for (bool more = !start.empty(); more; more = std::ranges::next_permutation(pulls).found)
    for (const bool crossing : {false, true}) {
      std::vector<Model> sites = start;
      for (int round = 0, changes = 1; std::exchange(changes, 0) != 0; ++round) {
        ASSERT_LT(round, 10) << ::testing::PrintToString(history);
        const std::vector<Model> sent = crossing ? sites : std::vector<Model>();
        for (const auto& [to, from] : pulls) {
          if (!sites[to].pull((crossing ? sent : sites)[from])) continue;
          ++changes;
          ASSERT_TRUE(is_valid_tree(sites[to].tree)) << ::testing::PrintToString(history);
        }
      }
      for (const Model& site : sites)
        ASSERT_TRUE(site.tree == sites[0].tree) << ::testing::PrintToString(history);
      ASSERT_TRUE(std::ranges::includes(versions_in(sites[0].tree), written))
          << ::testing::PrintToString(history);
    }
}

TEST(Merge, two_sites_converge_and_keep_every_write) {
  for (const auto& [one, a] : kOperations)
    for (const auto& [two, b] : kOperations)
      for (const auto& [three, c] : kOperations)
        ASSERT_NO_FATAL_FAILURE(converge_in_all_orders({{0, one}, {1, two}, {0, three}}));
}

TEST(Merge, three_sites_converge_and_keep_every_write) {
  for (const auto& related : {std::array{"edit f", "rm f", "mv f x"},
                              {"create x", "mkdir x", "mv f x"},
                              {"rmdir a", "mv a b/", "mv b a/"}})
    for (int i = 0; i < 27; ++i)
      ASSERT_NO_FATAL_FAILURE(
          converge_in_all_orders({{0, related[i % 3]}, {1, related[i / 3 % 3]}, {2, related[i / 9]}}));
}

TEST(Merge, never_leaves_a_journal_beside_a_database_that_it_has_not_seen) {
  const std::array operations{"edit f", "replace f", "journal f"};
  for (int i = 0; i < 27; ++i) {
    const History history{{0, operations[i % 3]}, {1, operations[i / 3 % 3]}, {0, operations[i / 9]}};
    ASSERT_NO_FATAL_FAILURE(converge_in_all_orders(history));
    const auto version_at = [](const Tree& tree, const char* name) {
      for (const auto& [id, object] : tree)
        if (places_of(object).contains({kRootObject, name})) return content_of(object).version;
      return u64{0};
    };
    const std::vector<Model> start = play(history);
    if (start.empty()) continue;
    std::vector<Model> sites = start;
    while (sites[0].pull(sites[1]) || sites[1].pull(sites[0])) {
    }
    const u64 journal = version_at(sites[0].tree, "f-journal");
    for (const Model& site : start)
      if (journal != 0 && version_at(site.tree, "f-journal") == journal)
        EXPECT_EQ(version_at(site.tree, "f"), version_at(sites[0].tree, "f"))
            << ::testing::PrintToString(history);
  }
}

TEST(Merge, follows_the_table_of_the_manual) {
  using enum ConflictKind;
  const std::vector<std::tuple<std::string, std::string, std::set<ConflictKind>, std::string>> rows{
      {"edit f", "edit f", {content}, "/f=200"},
      {"edit f", "mv f x", {}, "/x=100"},
      {"edit f", "chmod f", {}, "/f=100"},
      {"chmod f", "chmod f", {attribute}, "/f=1"},
      {"edit f", "rm f", {deletion}, "/f=100"},
      {"rm f", "edit f", {deletion}, "/f=200"},
      {"mv f x", "rm f", {deletion}, "/x=1"},
      {"mv f x", "mv f a/", {rename}, "/a/f=1"},
      {"create x", "create x", {same_name}, "/x=200"},
      {"mkdir x", "create x", {same_name}, "/x=0"},
      {"mkdir x", "mkdir x", {}, "/x=0"},
      {"mv f a/", "rmdir a", {rmdir}, "/a/f=1"},
      {"mv a b/", "mv b a/", {cycle}, "/a/b=0"},
      {"rm g", "rm g2", {no_name}, "/g=2"},
      {"journal f", "edit f", {journal}, "/f=200"},
      {"journal f", "chmod f", {}, "/f-journal=100"},
      {"replace f", "edit f", {same_name}, "/f=200"},
      {"edit f", "replace f", {same_name}, "/f=200"}};
  for (const auto& [first, second, kinds, expected] : rows) {
    std::vector<Model> sites = play({{0, first}, {1, second}});
    while (sites[0].pull(sites[1]) || sites[1].pull(sites[0])) {
    }
    std::set<std::string> files;
    for (const auto& [id, object] : sites[0].tree)
      for (const Place& place : places_of(object))
        files.insert(path_of(sites[0].tree, place) + "=" + std::to_string(content_of(object).version));
    sites[0].kinds.merge(sites[1].kinds);
    EXPECT_EQ(sites[0].kinds, kinds) << first << ", " << second;
    EXPECT_TRUE(files.contains(expected))
        << first << ", " << second << ": " << ::testing::PrintToString(files);
  }
}

TEST(IdMap, translates_ranges_both_ways_and_refuses_bad_ones) {
  const IdMap map{parse_id_ranges("7:8,1000:5000:10").value()};
  Object object{{kOwner, {"1009"}}, {kGroup, {"7"}}};
  map.translate(object, IdMap::To::remote);
  EXPECT_EQ(number_of(object, kOwner), 5009U);
  EXPECT_EQ(number_of(object, kGroup), 7U);
  map.translate(object, IdMap::To::local);
  EXPECT_EQ(number_of(object, kOwner), 1009U);
  for (const char* bad :
       {"1", "1:", "a:b", "1:2:0", "1:2:3:4", "-1:2", "1:4294967295", "1:2:5,5:9", "1:2,3:2", ",1:2"})
    EXPECT_FALSE(parse_id_ranges(bad)) << bad;
}

}  // namespace
}  // namespace claudefs::site
