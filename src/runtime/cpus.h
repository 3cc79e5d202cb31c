// Which CPUs a process and its reactors run on: docs/tuning.md#cores. Only real processes use this.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/cpu_list.h"
#include "base/result.h"

namespace claudefs::runtime {

struct CpuTopology {
  CpuSet allowed;                    // by the affinity mask and the cpuset
  CpuSet further_threads;            // hardware threads that are not the first of their core
  std::map<unsigned, CpuSet> nodes;  // by NUMA node
};
CpuTopology probe_cpu_topology();
std::map<unsigned, CpuSet> probe_numa_nodes();

// The lists of --cpus and --numa-nodes; empty: not given.
struct Pinning {
  std::string cpus;
  std::string numa_nodes;
};

class CpuPlan {
 public:
  CpuPlan() = default;  // pins nothing
  static Result<CpuPlan> make(const CpuTopology& topology, const Pinning& pinning);

  bool pins() const { return !places_.empty(); }
  const CpuSet& process() const { return process_; }
  const CpuSet& reactor(unsigned index) const { return places_[index % places_.size()]; }  // requires pins()
  // The nearest of the reactors [first, end). Those that are equally near take turns.
  unsigned reactor_for_cpu(unsigned cpu, unsigned first, unsigned end) const;

 private:
  CpuSet process_;
  std::vector<CpuSet> places_;  // reactors take them in turn
  std::map<unsigned, CpuSet> nodes_;
};

// Confines all present and future threads to the plan's CPUs. Call it before the reactors are created.
Result<void> confine_process(const CpuPlan& plan);
// The plan of this process. Ask it which reactor serves the FUSE queue of a CPU.
const CpuPlan& cpu_plan();
// Those of the process, also if the calling thread is pinned.
CpuSet usable_cpus();

// After confine_process(): pins the calling thread as that reactor, with a heap arena of its own where that
// pays.
void place_reactor(unsigned index, unsigned reactors);

}  // namespace claudefs::runtime
