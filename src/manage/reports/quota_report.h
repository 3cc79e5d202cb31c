// What `claudefs quota` shows, for the command itself and for a mount that answers users who have no cluster
// file: they see what counts for them, and nothing of others.
#pragma once

#include <map>
#include <string>

#include <nlohmann/json_fwd.hpp>

#include "client/file_system.h"

namespace claudefs::manage {

using VolumeNames = std::map<VolumeId, std::string>;
struct QuotaBook;
// An array with one object for each line. Callers add `path`, `user_name`, `group_name` and `tenant_name`.
nlohmann::json quota_rows(const QuotaBook& book, const VolumeNames& names);
std::string quotas_to_text(const nlohmann::json& rows);

struct QuotaQuestion {
  bool asked = false;      // false: the question to the mount is another one
  std::string path = "/";  // where: from the root of the volume
  bool only_one = false;   // of this kind and id
  meta::QuotaKind kind = meta::QuotaKind::volume;
  u64 id = 0;
  bool json = false;
  static auto fields(auto& self) {
    return field_list(self.asked, self.path, self.only_one, self.kind, self.id, self.json);
  }
};
// Errors: those of finding the path as `caller`; access_denied, if the one asked for is somebody else.
runtime::Task<Result<std::string>> answer_quota(runtime::Env& env, client::FileSystem& files,
                                                client::Caller caller, QuotaQuestion question);

}  // namespace claudefs::manage
