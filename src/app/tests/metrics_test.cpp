// Goal: `promtool check metrics` finds no fault with the metrics of servers and mounts. Method: apply the
// rules of its linter to everything that a simulated server and client report.
#include <algorithm>
#include <cctype>
#include <map>
#include <set>
#include <sstream>

#include <gtest/gtest.h>

#include "app/mount/client_metrics.h"
#include "app/server/server_metrics.h"
#include "base/log.h"
#include "simulator/stage.h"

namespace claudefs::app {
namespace {

struct Family {
  std::string help, type;
  std::set<std::string> labels;
};

// Parses the text exposition format into families by name.
std::map<std::string, Family> parse(const std::string& text) {
  std::map<std::string, Family> out;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    std::string mark, word, name;
    words >> mark;
    if (mark == "#") {
      words >> word >> name;
      std::getline(words >> std::ws, word == "HELP" ? out[name].help : out[name].type);
      continue;
    }
    const std::size_t brace = line.find_first_of("{ ");
    Family& family = out[line.substr(0, brace)];
    if (line[brace] != '{') continue;
    const std::string labels = line.substr(brace + 1, line.find('}') - brace - 1);
    for (std::size_t at = 0; at < labels.size() && at != std::string::npos;) {
      const std::size_t equals = labels.find('=', at);
      family.labels.insert(labels.substr(at, equals - at));
      at = labels.find("\",", equals);
      if (at != std::string::npos) at += 2;
    }
  }
  return out;
}

std::vector<std::string> parts_of(const std::string& name) {
  std::vector<std::string> out;
  std::istringstream parts(name);
  for (std::string part; std::getline(parts, part, '_');) out.push_back(part);
  return out;
}

bool is_snake_case(const std::string& name) {
  return std::ranges::all_of(name, [](char c) { return c == '_' || std::islower(c) || std::isdigit(c); });
}

const std::set<std::string> kTypes{"counter", "gauge", "histogram", "summary", "untyped"};
const std::set<std::string> kAbbreviations{"s",  "ms", "us", "ns", "sec", "b", "kb",
                                           "mb", "gb", "tb", "pb", "m",   "h", "d"};
// Prometheus wants base units (seconds, bytes, ratios), not these.
const std::set<std::string> kOtherUnits{
    "milliseconds", "microseconds", "nanoseconds", "minutes",   "hours",     "days",      "weeks",  "bits",
    "kilobytes",    "kibibytes",    "megabytes",   "mebibytes", "gigabytes", "gibibytes", "percent"};

void check(const std::string& name, const Family& family) {
  SCOPED_TRACE(name);
  EXPECT_FALSE(family.help.empty()) << "no help text";
  EXPECT_TRUE(family.type == "counter" || family.type == "gauge") << family.type;
  EXPECT_EQ(name.ends_with("_total"), family.type == "counter") << "counters, and they alone, end in _total";
  EXPECT_TRUE(is_snake_case(name));
  for (const std::string& label : family.labels)
    EXPECT_TRUE(is_snake_case(label) && label != "le" && label != "quantile") << label;
  for (const char* end : {"_count", "_sum", "_bucket"})
    EXPECT_FALSE(name.ends_with(end)) << "is for histograms";
  for (const std::string& part : parts_of(name)) {
    EXPECT_FALSE(kTypes.contains(part)) << "the name says its type";
    EXPECT_FALSE(kAbbreviations.contains(part)) << "a unit is abbreviated";
    EXPECT_FALSE(kOtherUnits.contains(part)) << "not a base unit";
  }
}

struct Metrics : ::testing::Test {
  void SetUp() override {
    log::set_sink([](log::Level, std::string_view) {});
    stage.start_servers();
    ASSERT_TRUE(stage.start(*stage.cluster.clients()[0]));
    admin::MetricSet set;
    collect_server(*stage.cluster.servers()[0]->node, set);
    server = parse(set.to_text());
    admin::MetricSet mount;
    collect_client(*stage.cluster.clients()[0]->mount, {}, data::DiskCacheStats(), mount);
    client = parse(mount.to_text());
  }
  simulator::Stage stage{3, 1, {}, true};
  std::map<std::string, Family> server, client;
};

TEST_F(Metrics, FollowTheRulesOfPromtool) {
  EXPECT_GE(server.size(), 30u);
  EXPECT_GT(client.size(), 20u);
  for (const auto& [name, family] : server) check(name, family);
  for (const auto& [name, family] : client) check(name, family);
}

TEST_F(Metrics, KeepTheirFormerNames) {
  EXPECT_TRUE(server.contains("claudefs_raft_commit_index_total"));
  EXPECT_TRUE(server.contains("claudefs_raft_commit_index"));
}

}  // namespace
}  // namespace claudefs::app
