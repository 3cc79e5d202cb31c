// Reports a gateway's load on each of its volumes, for `claudefs top` and the nodes' volume metrics.
#pragma once

#include <map>

#include "admin/activity.h"
#include "client/cluster_mount.h"
#include "runtime/scope.h"

namespace claudefs::app {

class GatewayLoad {
 public:
  explicit GatewayLoad(runtime::Env& env) : env_(env), reports_(std::in_place, env.executor()) {}

  // `mount` has started, and runs until after stop().
  void add(client::ClusterMount& mount) {
    if (!reports_) return;
    client::FileSystem& files = mount.files();
    reports_->spawn(
        meters_[&files].report({env_, mount.rpc(), mount.router(), files.options().client_name,
                                files.options().volume, [&files] { return files.lease_stats().recalls; },
                                [&files] { return files.lease_stats().last_recalled; }}));
  }
  void record(const client::FileSystem& files, const client::OperationSample& sample) {
    meters_[&files].record(sample);
  }
  void stop() { reports_.reset(); }

 private:
  runtime::Env& env_;
  std::map<const client::FileSystem*, admin::ActivityMeter> meters_;
  std::optional<runtime::Scope> reports_;
};

}  // namespace claudefs::app
