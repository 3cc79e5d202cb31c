// The XML replies of an S3 server. Errors: corrupt.
#pragma once

#include "migrate/endpoint.h"

namespace claudefs::migrate {

struct BucketPage {
  std::vector<Entry> entries;  // objects, then prefixes; `name` is the whole key or prefix
  std::string next;            // the continuation token; empty: the end
};
Result<BucketPage> parse_bucket_page(std::string_view xml);  // of ListObjectsV2

// The header in which rclone and s3fs also record a file's mtime, as seconds with an optional fraction.
inline constexpr const char* kMtimeHeader = "x-amz-meta-mtime";
std::string format_mtime(meta::Time time);
std::optional<meta::Time> parse_mtime(std::string_view text);

// The text of the element at `path`, such as "/InitiateMultipartUploadResult/UploadId".
Result<std::string> find_element(std::string_view xml, std::string_view path);

}  // namespace claudefs::migrate
