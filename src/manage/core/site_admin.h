// The administration of pairs, for `claudefs site` and the REST API.
#pragma once

#include "site/admin.h"

namespace claudefs::manage {

struct PairFilter {  // an empty name matches all
  std::string volume, peer;
};

struct PairChange {
  std::optional<u64> bandwidth;  // 0: no limit
  std::optional<std::string> address;
  std::optional<u64> recovery_seconds;  // 0: off
};

struct Unpaired {
  PairFilter pair;
  bool was_in_sync = false, other_site_told = false;
  std::string recovery_point{};  // that stays; may be empty
};

using SiteProgress = std::function<void(const std::string& what, u64 done, u64 total)>;

runtime::Task<Result<std::vector<site::PairStatus>>> pair_statuses(site::Admin admin, PairFilter filter);
// Errors: not_found; invalid_argument, if several match.
runtime::Task<Result<std::pair<u64, site::Pair>>> select_pair(site::Admin admin, PairFilter filter);

runtime::Task<Result<std::string>> create_site_token(site::Admin admin, std::string volume,
                                                     std::string conduit);
// Waits some seconds for the sites to connect.
runtime::Task<Result<site::Paired>> pair_volume(site::Admin admin, site::PairRequest request);
runtime::Task<Result<void>> change_pair(site::Admin admin, PairFilter filter, PairChange change);
// Pauses the pair, so that no later change mixes with the point, and makes the volume writable. Returns the
// newest recovery point, as VOLUME@NAME, for the caller to restore. If there is none, or `check` refuses it,
// the pair goes on as before.
using CheckPoint = std::function<runtime::Task<Result<void>>(std::string volume, std::string snapshot)>;
runtime::Task<Result<std::string>> promote_for_recovery(site::Admin admin, PairFilter filter,
                                                        CheckPoint check);
runtime::Task<Result<Unpaired>> unpair_volume(site::Admin admin, PairFilter filter, bool dry_run);

// False after the timeout; 0: no limit.
runtime::Task<Result<bool>> wait_for_sync(site::Admin admin, PairFilter filter, unsigned timeout_seconds,
                                          SiteProgress progress);
// The same, but it does not wait for a paused pair, and 0 is a default timeout.
runtime::Task<Result<bool>> wait_before_verify(site::Admin admin, PairFilter filter, unsigned timeout_seconds,
                                               SiteProgress progress);
runtime::Task<Result<site::Verified>> verify_pair(site::Admin admin, u64 link, VolumeId volume,
                                                  bool with_content, SiteProgress progress);

}  // namespace claudefs::manage
