// The noncurrent versions and delete markers of a key. They are files in a private tree that mirrors the
// bucket's, with a directory for each key. docs/formats/s3.md
#pragma once

#include "access/s3/detail/mirror.h"

namespace claudefs::access::s3 {

struct ArchivedVersion {
  std::string file;
  u64 sequence = 0;
  bool is_delete_marker = false;
  std::string id;
  InodeId inode{};
  u64 position = 0;  // the sequence number, raised where an older version has the same
};

// Whether a file other than the key's current one has this ID, whoever may see it.
Task<Result<bool>> has_noncurrent_version(const OpenBucket& bucket, const Location& at, std::string id);

// A link is removed only when its version is deleted. That includes links to the current file: a gateway that
// has lost the key's lock could otherwise remove the link that the next holder relies on.
class History {
 public:
  static Task<Result<History>> load(const OpenBucket& bucket, Location at, std::optional<Object> current);

  // The newest first. Leaves out those that an outdated mirror keeps from the caller.
  const std::vector<ArchivedVersion>& versions() const { return versions_; }
  std::optional<ArchivedVersion> find(std::string_view id) const;
  const Inode& guard() const { return mirror_.guard; }
  const std::vector<Inode>& directories() const { return mirror_.directories; }
  Task<Result<Object>> load_version(ArchivedVersion version) const;  // Errors: stale
  // The sequence number of the current file, if it has been in the history before.
  std::optional<u64> current_sequence() const;
  u64 last_sequence() const { return last_sequence_; }

  Task<Result<void>> check_may_remove(ArchivedVersion version) const;
  // False if that would move it out of a private directory, into a later one of the same name.
  bool may_restore(const Inode& version) const;

  // Links the current file into the history. That shows only once the file has lost its key.
  Task<Result<void>> archive(Object current);
  // For a file that has the key, and a link in the history: ObjectRecord::was_restored.
  Task<Result<void>> mark_restored(InodeId file, bool was_restored) const;
  // After archive(), if the file may have kept its key.
  Task<void> note_failed_change(InodeId file) const;
  // Makes a file without a name. Unlike add_delete_marker(), this can exceed a quota.
  Task<Result<FilePtr>> stage_delete_marker();
  Task<Result<void>> add_delete_marker(FilePtr marker, std::string id);
  Task<Result<void>> remove(InodeId file);  // all its links

 private:
  History(const OpenBucket& bucket, Location at) : bucket_(&bucket), at_(std::move(at)) {}
  bool has_directory() const { return mirror_.directories.size() == at_.parents.size() + 2; }
  Task<Result<void>> read_versions(std::optional<Object> current);
  Task<Result<void>> hide_versions_of_others();
  // A copy that is a null version must not get its original's ID when that leaves the history.
  Task<Result<void>> erase_copied_version();
  Task<Result<void>> make_directories();
  Task<void> remove_empty_directories();
  Task<Result<void>> add(InodeId file, const char* kind, std::string id);

  const OpenBucket* bucket_;
  Location at_;
  Mirror mirror_;
  std::optional<Object> null_copy_;  // the current file, if its record has an ID that does not count
  std::vector<ArchivedVersion> versions_;
  std::vector<ArchivedVersion> links_;  // also those to the current file, and duplicates
  u64 last_sequence_ = 0;
  u64 loaded_at_ = 0;  // microseconds since 1970
};

}  // namespace claudefs::access::s3
