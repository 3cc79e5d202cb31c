// The content of `claudefs status`: asked from the cluster, and shown as text for people or as JSON for
// scripts.
#pragma once

#include <map>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "admin/describe.h"
#include "cluster/membership.h"
#include "cluster/shard_call.h"
#include "data/capacity.h"
#include "data/operations.h"
#include "data/scrub.h"
#include "events/event.h"
#include "manage/reports/drain_report.h"
#include "manage/reports/expiry_report.h"
#include "manage/reports/rack_report.h"
#include "meta/tier.h"
#include "net/rpc.h"
#include "runtime/env.h"

namespace claudefs::manage {

struct StatusReport {
  // Healthy; starting (the nodes began a moment ago and are finding each other); degraded (it works, but
  // redundancy or a node is missing, or a clock is wrong); unavailable (some shard has no quorum).
  std::string state;
  cluster::ClusterMap map;
  std::vector<std::vector<std::string>> roles;      // one entry per node of the map
  std::vector<std::vector<admin::Device>> devices;  // likewise; empty for a node that does not answer
  data::StorageSummaryReply storage;
  meta::ShardUsageReply usage;
  u64 arriving_bytes = 0;  // `usage` counts them, and `storage` may not yet
  // "4+2", by volume; only for volumes that ask for a redundancy
  std::map<std::string, std::string> redundancy;
  std::vector<RackReport> racks;
  meta::Tier tier;         // where cold data goes
  DrainReport draining;    // what is left on all nodes that are being drained
  data::ScrubReply scrub;  // sums over all nodes that answer; last_complete is the oldest
  u64 raw_used = 0;
  u64 raw_total = 0;
  u32 shards_without_leader = 0;  // the figures above do not include these shards
  u64 longest_up = 0;  // seconds since the start of the node that has run longest, among those that answer
  std::vector<admin::Feature> features;
  std::map<NodeId, std::vector<admin::Feature>> node_features;  // of each node that answers
  // Of each node that answers: "required", "offered", "off", or "unknown" if its release does not say.
  std::map<NodeId, std::string> tls;
  std::vector<NodeId> locked;               // they wait for their passphrase
  std::vector<cluster::Alert> node_alerts;  // as the nodes report them; judge() adds them to `alerts`
  std::vector<std::string> alerts;
  std::vector<events::Topic> topics;     // the same alerts, with kind and severity
  std::optional<double> growth_per_day;  // of the usable space in use; nothing without enough history
  ExpiryReport expiry;

  u64 stored_bytes() const { return storage.live_bytes + usage.inline_bytes; }
};

runtime::Task<Result<StatusReport>> ask_status(runtime::Env& env, net::Client& rpc, cluster::Router& router);
std::string tls_setting(const StatusReport& report);  // that of the least strict node
// How many more nodes may fail, whichever they are, with all files still readable. Negative: some are not.
struct FailuresSurvived {
  i64 metadata = 0;
  std::optional<i64> data;  // nothing: there is none on flash
  i64 all() const { return std::min(metadata, data.value_or(metadata)); }
};
FailuresSurvived failures_survived(const StatusReport& report);
data::Capacity usable_space(const StatusReport& report);  // of the nodes that are up, like the raw space
std::optional<double> days_until_full(const StatusReport& report);  // nothing unless the usage grows
std::string status_text(const StatusReport& report);
nlohmann::json status_json(const StatusReport& report);

}  // namespace claudefs::manage
