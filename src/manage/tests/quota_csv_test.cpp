// Goal: files of quotas are read as spreadsheets save them, never misread, and written so that text stays
// text.
#include "manage/core/quota_csv.h"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "manage/core/quota_admin.h"
#include "manage/reports/event_report.h"
#include "manage/reports/quota_report.h"

namespace claudefs::manage {
namespace quota_csv_test {

// -1: refused
i64 cell(const std::string& column, const std::string& text) {
  const Result<QuotaCsv> csv = parse_quota_csv("kind;name;" + column + "\nuser;a;" + text + "\n");
  if (!csv) return -1;
  return **std::ranges::find_if(csv->rows.at(0).cells, [](const auto& each) { return each.has_value(); });
}

TEST(QuotaCsv, takes_any_separator_title_and_line_ending) {
  for (const char* text :
       {"kind,name,limit_bytes\nuser,a b,1K", "sep=;\rKind;Name;Limit bytes\r;;\rUser; a b ;1 KiB\r",
        "Quotas, May\n\nlimit_bytes\tkind\tname\t\n1024\tuser\t\"a b\"\t\n"}) {
    const Result<QuotaCsv> csv = parse_quota_csv(text);
    ASSERT_TRUE(csv && csv->rows.size() == 1) << text;
    EXPECT_EQ(csv->rows[0].name, "a b");
    EXPECT_EQ(csv->rows[0].cells[1], 1024);
  }
}

TEST(QuotaCsv, reads_numbers_of_any_locale_and_refuses_doubtful_ones) {
  for (const char* text :
       {"1,500,000", "1.500.000", "1 500 000", "1'500'000", "1,500,000.00", "1.500.000,00", "1,5M"})
    EXPECT_EQ(cell("limit_inodes", text), 1'500'000) << text;
  EXPECT_EQ(cell("limit_bytes", "0,125 KiB"), 128);
  EXPECT_EQ(cell("grace_days", "1,5"), 36 * 3600);
  for (const char* text :
       {"1,500", "1.500 GiB", "1.07374E+11", "0.4", "1.5", "-1", "1,50,0", "#REF!", "5%", "99999999P"})
    EXPECT_EQ(cell("limit_bytes", text), -1) << text;
}

TEST(QuotaCsv, names_the_line_of_a_broken_row) {
  for (const char* row :
       {"user,a", "user,a,1,000", "user,\"a,1", "usr,a,1", "user,,1", "directory,a,1", "volume,a,1"}) {
    const Result<QuotaCsv> csv =
        parse_quota_csv(std::string("kind,name,limit_bytes\ndirectory,\"/x\ny\",1\n") + row);
    EXPECT_TRUE(!csv && csv.error().text.starts_with("line 4: ")) << row;
  }
}

TEST(QuotaCsv, an_empty_cell_takes_the_default_and_a_missing_column_changes_nothing) {
  const QuotaCsv csv = *parse_quota_csv("kind,name,limit_bytes\nuser,a,\nuser,b,0\n");
  const meta::QuotaLimits defaults{{100, 10}};
  EXPECT_EQ(csv.limits_after(csv.rows[0], meta::QuotaLimits{{200, 10}}, defaults), std::nullopt);
  EXPECT_EQ(csv.limits_after(csv.rows[0], meta::QuotaLimits{{200, 20}}, defaults),
            (meta::QuotaLimits{{100, 20}}));
  EXPECT_EQ(csv.limits_after(csv.rows[1], std::nullopt, defaults), (meta::QuotaLimits{{0, 10}}));
}

TEST(QuotaCsv, reads_back_what_it_writes_and_writes_no_formula) {
  const meta::QuotaLimits limits{{i64{3} << 40, 5}, {123'456'789'012'345, 0}, 5400};
  const meta::QuotaSubject user{meta::QuotaKind::user, VolumeId{1}, 7},
      tree{meta::QuotaKind::directory, VolumeId{1}, 9};
  nlohmann::json rows =
      quota_rows({{{user, {{}, limits}}, {tree, {{}, limits}}}, {{user, limits}, {tree, limits}}},
                 {{VolumeId{1}, "home"}});
  rows[0]["user_name"] = "=cmd()";
  rows[1]["path"] = "/a,\"b\"\n ";
  const std::string text = quotas_to_csv(rows);
  EXPECT_TRUE(text.contains("\"'=cmd()\"")) << text;
  const QuotaCsv csv = *parse_quota_csv(text);
  EXPECT_EQ(csv.rows.at(0).name, "=cmd()");
  EXPECT_EQ(csv.rows.at(1).name, rows[1]["path"].get<std::string>());
  for (const QuotaCsv::Row& row : csv.rows) EXPECT_EQ(csv.limits_after(row, std::nullopt, {}), limits);
}

TEST(SoftQuotaAlert, only_a_plain_name_reaches_the_shell) {
  const auto owner = [](const nlohmann::json& name) {
    const nlohmann::json object = {{"owner", {{"uid", 7}, {"name", name}}}};
    return owner_to_mail({.topic = {.kind = "soft_quota", .object = object.dump()}});
  };
  EXPECT_EQ(owner("a.b-c@example.org"), "a.b-c@example.org");
  for (const char* name : {"a b", "a;b", "$(a)", "-oQ", "a\nb", "EXAMPLE\\a"})
    EXPECT_EQ(owner(name), "") << name;
  EXPECT_EQ(owner(nullptr), "");
}

}  // namespace quota_csv_test
}  // namespace claudefs::manage
