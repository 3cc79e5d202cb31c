// What S3 keeps about a file or directory, in one extended attribute. docs/formats/s3.md
#pragma once

#include <string>
#include <vector>

#include "access/s3/catalog.h"
#include "access/s3/detail/digest.h"

namespace claudefs::access::s3 {

inline constexpr const char* kRecordXattr = "trusted.claudefs.s3";
inline constexpr const char* kMirrorXattr = "trusted.claudefs.s3.mirror";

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

// Valid only for the original file, while it has this data version: a mount may change or copy it.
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

struct Owner {
  u32 uid = 0, gid = 0;
  bool operator==(const Owner&) const = default;
  static auto fields(auto& self) { return field_list(self.uid, self.gid); }
};

// Valid only on this inode and in this bucket: a mount may copy the file, or move it to another.
struct ObjectAcl {
  CannedAcl readers = CannedAcl::owner_only;
  InodeId inode{};
  DirectoryIdentity bucket = {};
  static auto fields(auto& self) { return field_list(self.readers, self.inode, self.bucket); }
};

// The file that a record was written for. Another site may give its inode number to a replica.
struct Original {
  meta::Time born = {};
  std::string key_digest;
  static auto fields(auto& self) { return field_list(self.born, self.key_digest); }
};

struct ObjectRecord {
  Content content;
  std::string version;  // empty: the null version
  Pairs headers;        // Content-Type and the like, and user metadata; names in lower case
  Pairs tags;
  bool is_implied = false;            // a directory that exists only for the keys below it
  std::optional<Owner> creator = {};  // of a directory that the gateway created
  bool is_copied_in_place = false;    // a part that was copied from its upload's own key
  bool is_encrypted = false;          // server-side encryption was asked for; valid with `content`
  ObjectAcl acl = {};
  // It became the latest version again, and kept its link in the history. If it has lost its key since, a
  // mount has taken it, and may have written to it in a private place.
  bool was_restored = false;
  std::optional<Original> original = {};  // empty in a directory, and up to 0.4.0
  static auto fields(auto& self) {
    return field_list(self.content, self.version, self.headers, self.tags, self.is_implied, self.creator,
                      self.is_copied_in_place, self.is_encrypted, self.acl, self.was_restored, self.original);
  }
};

struct MirrorRecord {
  InodeId directory{};  // the latest of the bucket's directories that the mirror has stood for
  meta::Time born = {};
  bool has_only_markers = false;  // the directory did not exist, and the first one takes the mirror over
  bool is_mixed = false;          // it also has versions from a directory with other permissions
  bool was_pruned = false;  // the gateway removed the directory, which then had the mirror's permissions
  InodeId mirror{};         // differs in a copy of the bucket, where `directory` means nothing
  u64 since = 0;            // versions with a lower sequence number may be from earlier directories
  bool operator==(const MirrorRecord&) const = default;
  static auto fields(auto& self) {
    return field_list(self.directory, self.born, self.has_only_markers, self.is_mixed, self.was_pruned,
                      self.mirror, self.since);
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
  bool is_encrypted = false;
  ObjectAcl acl = {};
  static auto fields(auto& self) {
    return field_list(self.key, self.headers, self.tags, self.algorithm, self.is_composite, self.lock,
                      self.is_encrypted, self.acl);
  }
};

}  // namespace claudefs::access::s3
