// Goal: a log chains its lines, takes each change once, and is trimmed only by who has those lines.
#include "meta/audit_log.h"

#include <gtest/gtest.h>

#include "meta/tests/one_shard.h"

namespace claudefs::meta::testing {
namespace audit_log_test {

TEST(AuditLog, a_line_is_as_the_format_page_says) {
  OneShard shard;
  ASSERT_TRUE(shard.run(AppendAudit{"", {R"({"a":1})", "{}"}}));
  const std::vector<std::string> lines = shard.ask(ReadAudit{"", 0, 9}).value().lines;
  const std::string hash =
      "993c74bdd5f06b6933080a1946a782b42aeb90e87d61a720991c764aacf7c3f8";  // by sha256sum
  ASSERT_EQ(lines.size(), 2u);
  EXPECT_EQ(lines[0], R"({"seq":1,"time":1700000000,"prev":")" + std::string(64, '0') +
                          R"(","record":{"a":1},"hash":")" + hash + R"("})");
  EXPECT_TRUE(lines[1].starts_with(R"({"seq":2,"time":1700000000,"prev":")" + hash));
  EXPECT_EQ(code_of(shard.run(AppendAudit{"", {"{}", "{\n}"}})), Errc::invalid_argument);
  EXPECT_EQ(shard.ask(ReadAudit{}).value().head.next, 3u);
}

TEST(AuditLog, a_change_is_recorded_once) {
  OneShard shard;
  const AppendAudit changes{"v", {"{}"}, VolumeId{2}, {Hlc{5}, 0}, {Hlc{9}, 1}};
  ASSERT_TRUE(shard.run(changes));
  EXPECT_EQ(code_of(shard.run(changes)), Errc::conflict);
  AppendAudit of_next_volume = changes;
  of_next_volume.volume = VolumeId{3};
  EXPECT_EQ(shard.run(of_next_volume).value().next, 3u);
  EXPECT_TRUE(shard.ask(ReadAudit{"", 0, 9}).value().lines.empty());
}

TEST(AuditLog, a_trim_needs_the_hash_and_keeps_the_chain) {
  OneShard shard;
  const AuditHead exported = shard.run(AppendAudit{"", std::vector<std::string>(5000, "{}")}).value();
  ASSERT_TRUE(shard.run(AppendAudit{"", {"{}"}}));
  EXPECT_EQ(code_of(shard.run(TrimAudit{"", 5001, exported.hash})), Errc::conflict);
  EXPECT_EQ(shard.run(TrimAudit{"", 5000, exported.hash}).value().first, 4097u);
  EXPECT_EQ(shard.run(TrimAudit{"", 5000, exported.hash}).value().first, 5001u);
  const std::vector<std::string> left = shard.ask(ReadAudit{"", 0, 9}).value().lines;
  ASSERT_EQ(left.size(), 1u);
  EXPECT_TRUE(left[0].contains(exported.hash));
}

}  // namespace audit_log_test
}  // namespace claudefs::meta::testing
