#include <gtest/gtest.h>

#include "migrate/detail/bucket_replies.h"
#include "migrate/detail/local_mounts.h"
#include "migrate/job.h"

namespace claudefs::migrate {
namespace {

bool excludes(std::string_view pattern, std::string_view path, bool is_directory = false) {
  Filter filter;
  EXPECT_TRUE(filter.exclude(pattern)) << pattern;
  return filter.excludes(path, is_directory);
}

TEST(Filter, FollowsRsync) {
  const std::tuple<const char*, const char*, bool> cases[] = {
      {"*.o", "a/b.o", true},     {"*.o", "b.o.c", false},     {"/a", "a", true},
      {"/a", "b/a", false},       {"a/b", "x/a/b", true},      {"a/b", "xa/b", false},
      {"a/*/c", "a/b/c", true},   {"a/*/c", "a/b/b/c", false}, {"a/**/c", "a/b/b/c", true},
      {"**/c", "c", true},        {"a?c", "a/c", false},       {"[!a-c]x", "dx", true},
      {"[[:digit:]]", "7", true}, {"[]]", "]", true},          {"\\**", "*x", true},
      {"\\**", "x", false},       {"a\\b", "a\\b", true},      {"tmp/", "tmp", false},
      {"- a", "a", true}};
  for (const auto& [pattern, path, expected] : cases)
    EXPECT_EQ(excludes(pattern, path), expected) << pattern << " " << path;
  EXPECT_TRUE(excludes("tmp/", "a/tmp", true));
  EXPECT_TRUE(excludes("/a/***", "a", true));
  EXPECT_FALSE(excludes("/a/***", "a"));
  EXPECT_TRUE(excludes("**/***", "a"));
  EXPECT_TRUE(excludes("b/***/", "a/b", true));
  for (const char* wrong : {"", "/", "[a", "+ a"}) EXPECT_FALSE(Filter().exclude(wrong)) << wrong;
}

TEST(Filter, DoesNotBacktrack) {
  std::string pattern;
  for (int i = 0; i < 100; ++i) pattern += "**a";
  EXPECT_FALSE(excludes(pattern + "b", std::string(4000, 'a')));
}

TEST(Filter, ReadsListsFromWindowsEditors) {
  using std::string_view_literals::operator""sv;
  for (const auto list :
       {"\xef\xbb\xbfx/\r\ny\r\n"sv, "\xff\xfex\0/\0\r\0\n\0y\0"sv, "y\n\xef\xbb\xbfx/"sv}) {
    Filter filter;
    ASSERT_TRUE(filter.exclude_lines(list));
    EXPECT_TRUE(filter.excludes("x", true) && filter.excludes("y", false));
  }
  for (const auto wrong : {"x\0\n\0"sv, "\xff\xfex"sv}) EXPECT_FALSE(Filter().exclude_lines(wrong));
}

TEST(LocalMounts, AreRefusedOnlyIfTheyShowAPartOfTheOtherSide) {
  const auto allows = [](const std::string& mount, const char* source, const char* destination) {
    Filter filter;
    EXPECT_TRUE(filter.exclude("/skipped"));
    const auto table = parse_mount_table("1 0 8:1 / / rw - ext4 a rw\n2 1 " + mount + " rw - ext4 a rw\n");
    return check_mounts(table, source, destination, "", filter).has_value();
  };
  EXPECT_FALSE(allows("8:1 /a\\040b/part /to/m", "/a b/", "/to/"));
  EXPECT_FALSE(allows("8:1 /to/old /from/m", "/from/", "/to/"));
  EXPECT_FALSE(allows("8:1 /from/x /from/to/m", "/from/", "/from/to/"));
  EXPECT_TRUE(allows("8:1 /from/part /to/skipped/m", "/from/", "/to/"));
  EXPECT_TRUE(allows("8:1 /from2 /to/m", "/from/", "/to/"));
  EXPECT_TRUE(allows("8:2 /from/part /to/m", "/from/", "/to/"));
  EXPECT_TRUE(allows("8:2 / /backup", "/", "/backup/"));
  EXPECT_TRUE(allows("8:2 / /backup/m", "/", "/backup/"));
  EXPECT_TRUE(allows("8:2 / /to/from/m", "/to/from/", "/to/"));
}

TEST(BucketReplies, RecordedTimesHaveAnOptionalFraction) {
  EXPECT_EQ(parse_mtime(format_mtime({-5, 70})), (meta::Time{-5, 70}));
  EXPECT_EQ(parse_mtime("12.5"), (meta::Time{12, 500'000'000}));
  EXPECT_EQ(parse_mtime("12"), (meta::Time{12, 0}));
  for (const char* wrong : {"", ".5", "1.x", "1.-2", "2026-01-01"}) EXPECT_FALSE(parse_mtime(wrong)) << wrong;
}

TEST(Job, ParsesItsOptions) {
  EXPECT_EQ(parse_bandwidth("100").value(), 100_KiB);
  EXPECT_EQ(parse_bandwidth("1.5m").value(), 1536_KiB);
  EXPECT_EQ(parse_bandwidth("48MiB/s").value(), 48_MiB);
  EXPECT_EQ(parse_bandwidth("2MB").value(), 2'000'000u);
  for (const char* wrong : {"", "-1", "nan", "1x", "1MiBs", "0.1b"})
    EXPECT_FALSE(parse_bandwidth(wrong)) << wrong;
  EXPECT_EQ(parse_location("claudefs://v").value().path, "/");
  EXPECT_EQ(parse_location("./a://b").value().kind, Location::Kind::local);
  for (const char* wrong : {"", "s3://", "claudefs:///a", "http://host/a"})
    EXPECT_FALSE(parse_location(wrong)) << wrong;
}

TEST(Mounts, AVolumeCountsAsPairedIfItsSiteCannotBeRead) {
  const MountedTree mount{.source = "node:7400/data"};
  const Buffer unpaired = wire::encode(client::SiteIdentity{"data", {}, false});
  EXPECT_EQ(site_of(mount, std::string(unpaired.text())).is_paired, false);
  EXPECT_EQ(site_of(mount, fail(Errc::unsupported)).is_paired, std::nullopt);
  EXPECT_EQ(site_of(mount, fail(Errc::io_error)).is_paired, true);
  EXPECT_EQ(site_of(mount, fail(Errc::io_error)).volume, "data");
  EXPECT_EQ(site_of(mount, std::string("malformed")).is_paired, true);
}

TEST(BucketReplies, AListingIsWholeOrAnError) {
  const std::string begin =
      "<ListBucketResult><Contents><Key>a+%2B</Key><Size>5</Size>"
      "<LastModified>1970-01-02T00:00:01.500Z</LastModified></Contents>"
      "<EncodingType>url</EncodingType>";
  const BucketPage page =
      parse_bucket_page(begin + "<IsTruncated>false</IsTruncated></ListBucketResult>").value();
  ASSERT_EQ(page.entries.size(), 1u);
  EXPECT_EQ(page.entries[0].name, "a +");
  EXPECT_EQ(page.entries[0].inode.modified.seconds, 86'401);
  EXPECT_FALSE(parse_bucket_page(begin));
  EXPECT_FALSE(parse_bucket_page(begin + "<IsTruncated>true</IsTruncated></ListBucketResult>"));
  EXPECT_FALSE(parse_bucket_page("<html></html>"));
  EXPECT_FALSE(find_element("<Error><Code>InternalError</Code></Error>", "/CompleteMultipartUploadResult"));
}

}  // namespace
}  // namespace claudefs::migrate
