// The sections of smb.conf that `claudefs smb` owns. Comments mark them, and all other text is kept.
#pragma once

#include <string>
#include <vector>

#include "base/ids.h"
#include "base/result.h"

namespace claudefs::app {

struct SmbShare {
  std::string name, path;
  std::string users;  // as Samba's `valid users`; empty: all
  bool read_only = false;
  bool share_modes = true;  // they also bind other protocols
  u64 volume_id = 0;        // that must be mounted at `path`; 0: any. Only written, not listed
};

// Errors: invalid_argument, for text that Samba would interpret.
Result<std::string> smb_user_list(const std::vector<std::string>& users);
// Errors of all three: invalid_argument, if a marking comment is missing.
Result<std::vector<SmbShare>> list_smb_shares(std::string_view config);
// Adds or replaces it. Errors: exists, if a section of this name is not ours.
Result<std::string> with_smb_share(std::string config, const SmbShare& share);
Result<std::string> without_smb_share(std::string config, std::string_view name);  // not_found

}  // namespace claudefs::app
