// Records the cluster's events, alerts and figures. Every server has a recorder; the one that leads shard 0
// works.
#pragma once

#include <functional>

#include "cluster/shard_call.h"
#include "events/operations.h"
#include "runtime/scope.h"

namespace claudefs::events {

struct Observation {
  std::vector<Topic> alerts;
  bool is_healthy = false;
  bool is_complete = false;          // otherwise an alert that is missing may still hold
  std::vector<NodeId> silent_nodes;  // the same for alerts about these
  std::vector<u64> figures;          // by Figure, up to the load; empty if some are unknown
};
struct LoadRates {
  double read_bytes = 0, written_bytes = 0, operations = 0, busy_seconds = 0;
};

class Recorder {
 public:
  struct Parts {
    runtime::Env& env;  // with the cluster's clock
    cluster::Router& router;
    std::function<bool()> leads;
    std::function<cluster::ClusterMap()> map;  // this node's view
    std::function<runtime::Task<Result<Observation>>()> observe;
    std::function<runtime::Task<Result<LoadRates>>()> load;
  };
  explicit Recorder(Parts parts);  // works until it is destroyed

 private:
  runtime::Task<void> watch_nodes();
  runtime::Task<Result<void>> record_nodes();
  runtime::Task<void> watch_alerts();
  runtime::Task<Result<void>> record_alerts(const Observation& seen);
  runtime::Task<Result<void>> record_sample(std::vector<u64> figures);

  const Parts parts_;
  std::optional<EventState> known_;  // while this node leads
  runtime::Instant confirm_at_{}, observe_at_{};
  // An alert is raised or cleared only when two observations in a row agree.
  std::optional<std::vector<Topic>> previous_;
  i64 sampled_minute_ = 0;
  std::vector<LoadRates> loads_;  // since the last sample
  runtime::Scope scope_;
};

}  // namespace claudefs::events
