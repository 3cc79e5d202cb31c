// Clients that lock a file for others, as NFS gateways do, and end with the lock. Another one reclaims it. A
// third client wants it all the time, and must not get it before it was given back.
#pragma once

#include <memory>
#include <vector>

#include "simulator/extra_mount.h"
#include "simulator/workload.h"

namespace claudefs::simulator {

class DyingGateways {
 public:
  // They work in the first volume, so the workload must use another one.
  DyingGateways(Cluster& cluster, Workload& workload) : cluster_(cluster), workload_(workload) {}
  ~DyingGateways() { leave(); }
  DyingGateways(const DyingGateways&) = delete;
  DyingGateways& operator=(const DyingGateways&) = delete;

  void begin(sim::RandomStream random);  // three machines come
  void leave();                          // all of them

 private:
  // One file and its lock.
  struct Group {
    explicit Group(sim::RandomStream random_) : random{random_} {}
    sim::RandomStream random;
    ExtraMachine gateway, heir, other;
    InodeId file{};
    bool gateway_ended = false;
    // Certainly, the lock is kept all the time from here to there.
    runtime::Instant kept_from{}, kept_until{};
  };
  using GroupPtr = std::shared_ptr<Group>;
  runtime::Task<void> mount(ExtraMachine* machine, bool leaves_locks);
  runtime::Task<void> run_gateway(GroupPtr group);
  runtime::Task<void> run_heir(GroupPtr group);
  runtime::Task<void> run_other(GroupPtr group);
  runtime::Task<bool> take(GroupPtr group, ExtraMachine* machine, client::HandleId handle, bool reclaim);
  runtime::Instant now() const { return cluster_.world().now(); }

  Cluster& cluster_;
  Workload& workload_;
  std::vector<GroupPtr> groups_;
  u64 machines_ = 0;
};

}  // namespace claudefs::simulator
