// Connects and disconnects the object store, for `claudefs tier` and the REST API. docs/tier.md
#pragma once

#include <functional>
#include <string>

#include "cluster/spec.h"
#include "manage/core/object_access.h"
#include "manage/reports/tier_report.h"

namespace claudefs::manage {

struct TierAdmin {
  runtime::Env& env;
  const cluster::ClusterSpec& spec;
  net::Client& rpc;
  cluster::Router& router;                               // has a fresh map
  std::function<void(u64 done, u64 total)> on_progress;  // nodes that know of the change; may be empty
};

struct TierConnected {
  TierReport report;
  bool has_keys = false;  // the store has the cluster's keys, wrapped with a passphrase
};

// Tests the store first. An empty passphrase keeps the wrapped keys that are there. `after_loss` gives up
// what was only in the previous store.
runtime::Task<Result<TierConnected>> connect_tier(TierAdmin session, StoreAccess access,
                                                  std::string passphrase, bool after_loss);
// It only reads, so it works when the bucket is full.
runtime::Task<Result<TierReport>> renew_tier(TierAdmin session, objects::S3Credentials credentials);
// Returns the store that was used. Errors: busy, if some data is only there.
runtime::Task<Result<meta::TierPlace>> disconnect_tier(TierAdmin session);

struct StorePrices {
  std::string currency;
  double puts = 0, gets = 0, read = 0, stored = 0;  // in the units of meta::TierPrices, but not in billionths
  u32 least_days = 0;
};
Result<meta::SetTierPrices> to_operation(const StorePrices& prices);  // errors: invalid_argument

}  // namespace claudefs::manage
