// Patterns, options, the mount table, the site of a mount and the replies of an S3 server.
#include "migrate/detail/bucket_replies.h"
#include "migrate/detail/local_mounts.h"
#include "migrate/job.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace claudefs::migrate;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  SyncOptions options;
  if (options.filter.exclude_lines(text.substr(0, size / 2)))
    options.filter.excludes(text.substr(size / 2), size % 2 == 0);
  if (parse_shard(text, options)) CFS_CHECK(options.shard < options.shards);
  (void)parse_location(text);
  (void)parse_bandwidth(text);
  (void)parse_bucket_page(text);
  (void)find_element(text, "/a/b");
  if (const auto time = parse_mtime(text)) CFS_CHECK(parse_mtime(format_mtime(*time)) == time);
  (void)check_mounts(parse_mount_table(text), "/a/", "/b/", "", options.filter);
  (void)site_of({.source = std::string(text)}, std::string(text));
  return 0;
}
