// What S3 keeps about a file or directory, in one extended attribute. docs/formats/s3.md
#pragma once

#include <string>
#include <vector>

#include "access/s3/catalog.h"
#include "access/s3/detail/digest.h"

namespace claudefs::access::s3 {

inline constexpr const char* kRecordXattr = "trusted.claudefs.s3";

struct Checksum {
  Algorithm algorithm = Algorithm::none;
  std::string value;
  u32 parts = 0;  // not 0: a composite checksum, over the checksums of so many parts
  static auto fields(auto& self) { return field_list(self.algorithm, self.value, self.parts); }
};

struct PartRun {  // consecutive parts of one size
  u64 size = 0;
  u32 count = 0;
  static auto fields(auto& self) { return field_list(self.size, self.count); }
};

// Valid only while the file has this inode and data version: a mount may change or copy it.
struct Content {
  InodeId inode{};
  u64 data_version = 0;
  std::string etag;  // without quotes
  Checksum checksum;
  std::vector<PartRun> parts;
  std::string upload_id;
  static auto fields(auto& self) {
    return field_list(self.inode, self.data_version, self.etag, self.checksum, self.parts, self.upload_id);
  }
};

struct ObjectRecord {
  Content content;
  std::string version;  // empty: the null version
  Pairs headers;        // Content-Type and the like, and user metadata; names in lower case
  Pairs tags;
  bool is_implied = false;  // a directory that exists only for the keys below it
  static auto fields(auto& self) {
    return field_list(self.content, self.version, self.headers, self.tags, self.is_implied);
  }
};

struct ObjectLock {  // as a request asks for it
  meta::RetentionMode mode = meta::RetentionMode::none;
  i64 until = 0;
  bool legal_hold = false;
  static auto fields(auto& self) { return field_list(self.mode, self.until, self.legal_hold); }
};

struct UploadRecord {
  std::string key;
  Pairs headers, tags;
  Algorithm algorithm = Algorithm::none;
  bool is_composite = false;
  ObjectLock lock = {};
  static auto fields(auto& self) {
    return field_list(self.key, self.headers, self.tags, self.algorithm, self.is_composite, self.lock);
  }
};

}  // namespace claudefs::access::s3
