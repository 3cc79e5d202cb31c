// What `claudefs quota` shows, for the command itself and for a mount that answers users who have no cluster
// file: they see what counts for them, and nothing of others.
#pragma once

#include <map>
#include <string>

#include "client/file_system.h"

namespace claudefs::manage {

using VolumeNames = std::map<VolumeId, std::string>;
using TenantNames = std::map<u64, std::string>;
std::string format_quotas(const client::QuotaTable& table, const VolumeNames& names, bool json,
                          const TenantNames& tenants = {});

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
runtime::Task<Result<std::string>> answer_quota(client::FileSystem& files, client::Caller caller,
                                                QuotaQuestion question);

}  // namespace claudefs::manage
