// What `claudefs trash` does and says, for the command itself and for a mount that answers users who have no
// cluster file.
#pragma once

#include <string>
#include <vector>

#include "client/trash.h"

namespace claudefs::manage {

struct TrashQuestion {
  bool restore = false;  // else: list
  std::string path = "/";
  std::string to;
  InodeId id{};
  bool recursive = false;
  bool json = false;
  static auto fields(auto& self) {
    return field_list(self.restore, self.path, self.to, self.id, self.recursive, self.json);
  }
};
struct TrashAnswer {
  std::string text;                   // for standard output
  std::vector<std::string> failures;  // what could not be restored
  static auto fields(auto& self) { return field_list(self.text, self.failures); }
};
runtime::Task<Result<TrashAnswer>> answer_trash(client::FileSystem& files, cluster::Router& router,
                                                client::Caller caller, TrashQuestion question);

// Deletes the caller's entries that are at least so old; for root, everybody's.
runtime::Task<Result<TrashAnswer>> empty_trash(runtime::Env& env, client::FileSystem& files,
                                               cluster::Router& router, client::Caller caller,
                                               u64 older_than_ms);

}  // namespace claudefs::manage
