// The gateway's recent view of the cluster. Pages and scrapes are answered from it, so they never wait for a
// cluster that stalls, and their number does not add load.
#pragma once

#include <deque>
#include <string>
#include <vector>

#include "manage/core/cluster_access.h"
#include "manage/core/volume_admin.h"
#include "manage/reports/diagnosis.h"
#include "runtime/scope.h"
#include "site/admin.h"

namespace claudefs::manage {

struct ClusterView {
  struct Sample {
    runtime::WallTime time;
    admin::LoadRow load;
  };
  Result<StatusReport> status = fail(Errc::unavailable, "the gateway is still waiting for the first reply");
  runtime::Instant status_at{};
  admin::LoadReport load;
  std::deque<Sample> history;
  std::vector<std::pair<std::string, VolumeUsage>> largest_volumes;
  std::vector<std::pair<TenantUsage, meta::TenantSnapshotSpace>> tenants;
  std::vector<site::PairStatus> pairs;
};

class ClusterMonitor {
 public:
  ClusterMonitor(runtime::Env& env, const cluster::ClusterSpec& spec);
  const ClusterView& view() const { return view_; }
  runtime::Task<void> stop();

 private:
  using Poll = runtime::Task<Result<void>> (ClusterMonitor::*)();
  runtime::Task<void> repeat(Poll poll, runtime::Duration interval);
  runtime::Task<Result<void>> poll_status();
  runtime::Task<Result<void>> poll_load();
  runtime::Task<Result<void>> poll_volumes();
  runtime::Task<Result<void>> poll_tenants();
  runtime::Task<Result<void>> poll_sites();

  runtime::Env& env_;
  ClusterClient cluster_;
  ClusterView view_;
  runtime::Event stopping_;
  runtime::Scope polls_;
};

}  // namespace claudefs::manage
