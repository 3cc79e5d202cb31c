// Jobs of up to three programs that share a directory (job_*.h). Their machines crash,
// pause, are cut off and lose answers.
#pragma once

#include <deque>

#include "simulator/extra_mount.h"
#include "simulator/job_series.h"
#include "simulator/job_tree.h"
#include "simulator/outage_job.h"
#include "simulator/recovery_job.h"
#include "simulator/retention_job.h"
#include "simulator/shared_directory_job.h"
#include "simulator/snapshot_job.h"
#include "simulator/workload.h"

namespace claudefs::simulator {

class Jobs {
 public:
  // They work in the first volume, so the workload must use another one.
  Jobs(Cluster& cluster, Workload& workload) : cluster_(cluster), workload_(workload) {}
  ~Jobs() { leave(); }
  Jobs(const Jobs&) = delete;
  Jobs& operator=(const Jobs&) = delete;

  void begin(sim::RandomStream random);
  void leave();  // all of them

 private:
  struct Job {
    explicit Job(const Complain& complain)
        : log(complain), results(complain), moves(complain), series(complain, moves), tree(complain) {}
    JobLog log;
    JobResults results;
    JobMoves moves;
    JobSeries series;
    JobTree tree;
    InodeId directory{};
    std::deque<ExtraMachine> machines;
  };
  using JobPtr = std::shared_ptr<Job>;
  runtime::Task<void> prepare(JobPtr job, sim::RandomStream random);
  runtime::Task<void> run(JobPtr job, u64 number, sim::RandomStream random);
  void strike(ExtraMachine& machine, sim::RandomStream random);

  Cluster& cluster_;
  Workload& workload_;
  std::vector<JobPtr> jobs_;
  std::deque<OutageJob> outage_jobs_;
  std::deque<SnapshotJob> snapshot_jobs_;
  std::deque<RetentionJob> retention_jobs_;
  std::deque<SharedDirectoryJob> shared_jobs_;
  std::deque<RecoveryJob> recovery_jobs_;
  u64 begun_ = 0;
};

}  // namespace claudefs::simulator
