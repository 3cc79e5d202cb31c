// Administrative acts that the cluster could not record wait beside the cluster file: docs/formats/audit.md.
#pragma once

#include "manage/audit/log.h"

namespace claudefs::manage::audit {

// Must outlive its calls.
class Backlog {
 public:
  Backlog(std::string cluster_file, const net::ClusterId& cluster);

  // Blocks until the record is durable.
  Result<void> add(nlohmann::json record) const;
  // Moves the records to the cluster's log, oldest first. Does nothing while another process does that.
  Task<Result<void>> flush(runtime::Env& env, cluster::Router& router) const;
  // Appends to the cluster's log, or else to the backlog. Returns true in the first case.
  Task<Result<bool>> submit(runtime::Env& env, cluster::Router& router, nlohmann::json record) const;

 private:
  std::string cluster_file_, directory_, prefix_;
};

// A server's task.
Task<void> flush_periodically(Backlog backlog, runtime::Env* env, cluster::Router* router);

}  // namespace claudefs::manage::audit
