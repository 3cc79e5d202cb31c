#include "access/s3/detail/metadata.h"

#include <algorithm>

#include "access/s3/detail/payload.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::string_view kMetadataPrefix = "x-amz-meta-";
constexpr std::size_t kMaxMetadataBytes = 2_KiB, kMaxStoredHeaderBytes = 8_KiB;

Result<void> add_tag(Pairs& tags, std::string key, std::string value, std::size_t max_tags) {
  const auto characters = [](const std::string& text) {
    return std::ranges::count_if(text, [](char c) { return (c & 0xc0) != 0x80; });
  };
  if (key.empty() || characters(key) > 128 || characters(value) > 256 || !is_utf8(key) || !is_utf8(value))
    return refuse(400, "InvalidTag", "a tag's key has 1 to 128 characters, and its value at most 256");
  if (!tags.emplace(std::move(key), std::move(value)).second || tags.size() > max_tags)
    return refuse(400, "InvalidTag", fmt::format("give at most {} tags, with distinct keys", max_tags));
  return {};
}

Result<Pairs> tags_from_header(std::string_view header) {
  Pairs tags;
  for (const std::string_view pair : split(header, '&')) {
    if (pair.empty()) continue;
    const std::size_t equals = std::min(pair.find('='), pair.size());
    const Result<std::string> key = http::percent_decode(pair.substr(0, equals), true);
    const Result<std::string> value =
        http::percent_decode(pair.substr(std::min(equals + 1, pair.size())), true);
    if (!key || !value) return invalid_argument("x-amz-tagging must be URL-encoded");
    TRY(add_tag(tags, *key, *value, kMaxObjectTags));
  }
  return tags;
}

// That coding belongs to the request, not to the object.
std::string without_aws_chunked(std::string_view codings) {
  std::string out;
  for (const std::string_view coding : split(codings, ','))
    if (trim(coding) != "aws-chunked") out.append(coding).append(",");
  return std::string(trim(out, ", "));
}

}  // namespace

Result<ObjectRecord> record_from_headers(const http::Request& request) {
  ObjectRecord record;
  std::size_t metadata_bytes = 0, all_bytes = 0;
  for (const auto& [name, sent] : request.headers) {
    const std::string value = name == "content-encoding" ? without_aws_chunked(sent) : sent;
    if (name.starts_with(kMetadataPrefix))
      metadata_bytes += name.size() - kMetadataPrefix.size() + value.size();
    else if (value.empty() || std::ranges::count(kStoredHeaders, name) == 0)
      continue;
    all_bytes += name.size() + value.size();
    record.headers[name] = value;
  }
  if (metadata_bytes > kMaxMetadataBytes || all_bytes > kMaxStoredHeaderBytes)
    return refuse(400, "MetadataTooLarge", "user metadata may have 2 KiB, and all stored headers 8 KiB");
  TRY_ASSIGN(record.tags, tags_from_header(request.header("x-amz-tagging")));
  return record;
}

Result<Pairs> tags_from_xml(std::string_view document, std::size_t max_tags) {
  TRY_ASSIGN(const XmlElement root, parse_xml(document, "Tagging"));
  const XmlElement* set = root.find("TagSet");
  if (set == nullptr) return malformed_xml("Tagging needs a TagSet");
  Pairs tags;
  for (const XmlElement* tag : set->all("Tag"))
    TRY(add_tag(tags, tag->text_of("Key"), tag->text_of("Value"), max_tags));
  return tags;
}

http::Response tags_response(const Pairs& tags) {
  XmlWriter xml("Tagging");
  xml.open("TagSet");
  for (const auto& [key, value] : tags) xml.open("Tag").add("Key", key).add("Value", value).close();
  return xml.finish();
}

void add_checksum_headers(Headers& headers, const Checksum& checksum) {
  if (checksum.algorithm == Algorithm::none) return;
  headers.emplace_back(checksum_header(checksum.algorithm), checksum_text(checksum));
  headers.emplace_back("x-amz-checksum-type", checksum_type(checksum.parts != 0));
}

void add_checksum_element(XmlWriter& xml, const Checksum& checksum) {
  if (checksum.algorithm != Algorithm::none)
    xml.add("Checksum" + algorithm_name(checksum.algorithm), checksum_text(checksum));
}

void add_owner(XmlWriter& xml, std::string element, u32 uid) {
  xml.open(std::move(element)).add("ID", uid).add("DisplayName", uid).close();
}

}  // namespace claudefs::access::s3
