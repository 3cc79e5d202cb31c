// One of the cluster's audit logs: docs/audit.md.
#pragma once

#include "cluster/shard_call.h"
#include "manage/audit/chain.h"

namespace claudefs::manage::audit {

using runtime::Task;

// Must outlive its calls.
struct Log {
  using Visit = std::function<Result<void>(const std::string& line)>;

  Task<Result<meta::AuditHead>> head() const;
  Task<Result<meta::AuditHead>> append(nlohmann::json record) const;
  // The lines from `from` up to below `end`, as far as the log has them.
  Task<Result<void>> read(u64 from, u64 end, Visit visit) const;
  Task<Result<void>> read_last(u64 count, Visit visit) const;
  Task<Result<void>> trim(u64 through, std::string hash) const;
  Task<Result<ShardId>> shard() const;

  cluster::Router& router;
  std::string name;  // a volume's, or meta::kAdminLog
};

}  // namespace claudefs::manage::audit
