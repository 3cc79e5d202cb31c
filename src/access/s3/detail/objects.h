// How keys map to files and directories.
#pragma once

#include "access/s3/detail/context.h"
#include "access/s3/detail/records.h"

namespace claudefs::access::s3 {

inline constexpr const char* kNullVersion = "null";

struct Object {
  Inode inode;
  ObjectRecord record;  // its content is valid, and has an ETag
  bool is_delete_marker = false;
  Buffer stored = {};  // the record as it was read
  // The version ID in a record that was written for another inode. current_object() decides whether it
  // counts.
  std::string copied_version = {};
  i64 parents_renamed = 0;  // when a directory in its key was last renamed

  // Change this and not `record`, which lacks what is valid only at another site or under another name.
  ObjectRecord stored_record() const;
  bool is_directory() const { return inode.type == FileType::directory; }
  bool was_put() const { return record.content.inode != InodeId{}; }  // of a directory
  // Whether a directory is an object itself.
  bool is_listed() const { return was_put() || (inode.size == 0 && !record.is_implied); }
  u64 size() const { return is_directory() ? 0 : inode.size; }
  std::string version() const { return record.version.empty() ? kNullVersion : record.version; }
};

// Where a key leads. A key that ends with a slash has only parents.
struct Location {
  std::string key;
  std::vector<std::string> parents;
  std::string name;
  std::vector<Inode> directories;  // the bucket's root, and as many parents as exist
  bool is_blocked = false;         // the next parent is not a directory
  std::optional<Inode> entry;      // a symbolic link is not followed

  bool has_parents() const { return directories.size() > parents.size(); }
  bool has_file() const { return entry && entry->type == FileType::regular; }
  std::string parent_path(std::size_t count) const;  // of the first parents, with a slash after each
};

// Errors say why no file can have this key.
Result<void> check_key(std::string_view key);
// Also applies the limits of S3, which files from a mount may exceed.
Result<void> check_new_key(std::string_view key);
// `key` has passed check_key(), or is empty. Checks the caller's right to search the parents.
// Directories that the key shares with `nearby` are taken from there.
Task<Result<Location>> locate(const OpenBucket& bucket, std::string key, const Location* nearby = nullptr);

std::string digest_of_key(std::string_view key);  // for Original
// An ETag that does not come from the content. Its dash tells clients that it is no MD5.
std::string synthetic_etag(const Inode& inode);
Object object_of(client::Reads files, Inode inode, Buffer stored);  // `stored` may be empty
Task<Result<Object>> load_object(client::Reads files, Inode inode);
Task<Result<void>> store_record(client::FileSystem& files, InodeId inode, ObjectRecord record,
                                meta::XattrMode mode = meta::XattrMode::set);
// Errors: busy, if the record has changed since `object` was loaded.
Task<Result<void>> replace_record(client::FileSystem& files, Object object, ObjectRecord record);
// Errors: stale, if it was replaced meanwhile.
Task<Result<std::optional<Object>>> current_object(const OpenBucket& bucket, const Location& at);
// Errors: stale, if it has changed since it was loaded.
Task<Result<FilePtr>> open_content(const OpenBucket& bucket, const Object& object);
// Reads at most 1 MiB. Errors: stale, if a mount has changed the file since it was opened.
Task<Result<Buffer>> read_content(runtime::Env& env, FilePtr file, u64 offset, u64 length);
// The directory's write permission and sticky bit.
Task<Result<void>> check_may_remove(const OpenBucket& bucket, Inode directory, u32 owner);

}  // namespace claudefs::access::s3
