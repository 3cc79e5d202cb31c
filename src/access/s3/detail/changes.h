// Creates, replaces and removes objects. Each change is atomic, and durable when it returns.
//
// Whoever replaces or removes a key's file holds the key's lock. Creating one needs no lock, because a link
// fails if the name is taken. The lock only avoids conflicts; safety comes from fencing.h.
#pragma once

#include "access/s3/detail/conditions.h"
#include "access/s3/detail/directories.h"
#include "access/s3/detail/fencing.h"

namespace claudefs::access::s3 {

// Refuses early what commit_object() would refuse now. Returns the path of the deepest existing parent.
Task<Result<std::string>> check_may_put(const OpenBucket& bucket, std::string key,
                                        WriteConditions conditions);
// A file without a name, for the content. It vanishes if the gateway dies.
Task<Result<FilePtr>> stage_object(const OpenBucket& bucket, std::string key, WriteConditions conditions);
// Makes the content durable, and attaches the record to it.
Task<Result<Object>> seal_object(client::FileSystem& files, FilePtr file, ObjectRecord record,
                                 std::string key = {});
// Where the content of a new file comes from.
struct Origin {
  bool is_in_place = false;         // from its own key, and it has that version's permissions already
  std::vector<Inode> sources = {};  // from other keys of the bucket: see restrict_like()
};
// Gives a staged file its key, and then locks it. So an upload that breaks off leaves nothing locked.
Task<Result<Object>> commit_object(OpenBucket& bucket, std::string key, FilePtr file, ObjectRecord record,
                                   WriteConditions conditions, ObjectLock asked_lock, Origin origin = {});

struct Deleted {
  std::string version;  // that was removed or added; empty without versioning
  bool is_delete_marker = false;
};
// It is no error if the key or version does not exist.
Task<Result<Deleted>> delete_object(const OpenBucket& bucket, std::string key, std::string version,
                                    WriteConditions conditions, bool bypass_governance);

// For the files of this module that make these changes. Missing directories get the permissions of `mirror`.
Task<Result<void>> publish_object(const OpenBucket& bucket, std::string key, FilePtr file,
                                  path::ExpectedFile replaced = {}, std::vector<Inode> mirror = {});
// The caller holds the key's lock, and calls prune_after_delete() when it has released it.
Task<Result<Deleted>> delete_locked(const OpenBucket& bucket, const Location& at, std::string version,
                                    WriteConditions conditions, bool bypass_governance);
Task<void> prune_after_delete(const OpenBucket& bucket, Location at, Prune which);

}  // namespace claudefs::access::s3
