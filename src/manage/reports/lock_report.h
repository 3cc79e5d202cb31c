// Who holds file locks and who waits for them, for `claudefs locks` and `claudefs why`. docs/top.md#locks
#pragma once

#include <nlohmann/json_fwd.hpp>

#include "admin/clients.h"
#include "manage/reports/diagnosis.h"
#include "meta/lock_messages.h"

namespace claudefs::manage {

struct LockReport {
  std::vector<meta::LockedFile> files;  // first those with waiters, then by path
  u64 omitted = 0;
  admin::VolumeNames volumes;
};

runtime::Task<Result<LockReport>> ask_locks(runtime::Env* env, cluster::Router* router,
                                            meta::ListLocks filter);
nlohmann::json locks_json(const LockReport& report);  // an item for each lock
std::string locks_text(const nlohmann::json& items);
// The files for which somebody has waited long. None if the cluster cannot tell.
runtime::Task<std::vector<Problem>> diagnose_locks(runtime::Env* env, cluster::Router* router);

}  // namespace claudefs::manage
