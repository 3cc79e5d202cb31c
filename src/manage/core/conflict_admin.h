// Lists and resolves conflicts between sites, by ordinary operations on the volume's files.
#pragma once

#include "client/file_system.h"
#include "site/conflict.h"

namespace claudefs::manage {

struct ConflictEntry {
  std::string id;
  site::Conflict conflict;
  meta::Inode kept;  // the losing file or directory; its type is none if there is no such thing
  bool matches(const std::string& name) const {
    return (name.size() >= 4 && id.starts_with(name)) || conflict.path == name || conflict.path == "/" + name;
  }
};

enum class Resolution : u8 { winner, loser, both };

struct ConflictAdmin {  // must outlive its calls
  runtime::Task<Result<std::vector<ConflictEntry>>> list() const;

  // What is discarded goes to the trash. Returns what was done.
  runtime::Task<Result<std::string>> resolve(ConflictEntry entry, Resolution how) const;
  runtime::Task<Result<std::string>> read_start(meta::Inode file, u64 bytes) const;

  client::FileSystem& files;
  cluster::Router& router;
  std::string own_site;
};

}  // namespace claudefs::manage
