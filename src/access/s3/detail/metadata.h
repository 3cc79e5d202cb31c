// User metadata, tags and checksums, between headers or XML and records.
#pragma once

#include "access/s3/detail/objects.h"
#include "access/s3/detail/xml.h"

namespace claudefs::access::s3 {

using Headers = std::vector<std::pair<std::string, std::string>>;

inline constexpr std::array<std::string_view, 6> kStoredHeaders = {"cache-control",    "content-disposition",
                                                                   "content-encoding", "content-language",
                                                                   "content-type",     "expires"};
inline constexpr std::size_t kMaxObjectTags = 10, kMaxBucketTags = 50;

// The headers and tags that a request gives to an object.
Result<ObjectRecord> record_from_headers(const http::Request& request);
Result<Pairs> tags_from_xml(std::string_view document, std::size_t max_tags);
http::Response tags_response(const Pairs& tags);

void add_checksum_headers(Headers& headers, const Checksum& checksum);
void add_checksum_element(XmlWriter& xml, const Checksum& checksum);
inline const char* checksum_type(bool is_composite) { return is_composite ? "COMPOSITE" : "FULL_OBJECT"; }
void add_owner(XmlWriter& xml, std::string element, u32 uid);

}  // namespace claudefs::access::s3
