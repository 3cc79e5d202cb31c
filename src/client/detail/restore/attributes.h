// What restores from the trash and from snapshots share: docs/decisions/0134-restores.md.
#pragma once

#include <map>
#include <string>

#include "client/file_system.h"

namespace claudefs::client {

struct AllAttributes {
  Inode inode;
  std::map<std::string, std::string> xattrs;
};

runtime::Task<Result<AllAttributes>> read_all_attributes(FileSystem* files, Inode inode, Caller caller = {});
bool has_same_access_list(const AllAttributes& one, const AllAttributes& other);
// True if nobody can search the directory `now` who could not search `before`. Root and `caller` aside.
bool admits_no_others(const AllAttributes& now, const AllAttributes& before, const Caller& caller = {});

// Works as `caller`, and must outlive its calls.
struct AttributeRestorer {
  // Gives the inode the wanted owner, group, extended attributes, mode and times, and removes other extended
  // attributes. Call it while it admits nobody whom they would not. Only the owner gets access if the owner,
  // the group or an attribute that controls access cannot be restored. The error says what is missing.
  runtime::Task<Result<void>> give(InodeId inode, AllAttributes wanted) const;
  // Gives a directory the quota that `original` has, or had when it was removed.
  runtime::Task<Result<void>> give_quota(InodeId directory, Inode original) const;

  FileSystem& files;
  cluster::Router& router;
  Caller caller;
};

}  // namespace claudefs::client
