// Patterns, options and the replies of an S3 server.
#include "migrate/detail/bucket_replies.h"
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
  return 0;
}
