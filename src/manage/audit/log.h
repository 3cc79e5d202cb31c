// One of the cluster's audit logs: docs/audit.md.
#pragma once

#include "cluster/shard_call.h"
#include "manage/audit/chain.h"

namespace claudefs::manage::audit {

template <class T>
using Task = runtime::Task<Result<T>>;

// Must outlive its calls.
struct Log {
  using Visit = std::function<Result<void>(const std::string& line)>;

  Task<meta::AuditHead> head() const;
  Task<meta::AuditHead> append(nlohmann::json record) const;
  // The lines from `from` up to below `end`, as far as the log has them.
  Task<void> read(u64 from, u64 end, Visit visit) const;
  Task<void> read_last(u64 count, Visit visit) const;
  Task<void> trim(u64 through, std::string hash) const;
  Task<ShardId> shard() const;

  cluster::Router& router;
  std::string name;  // a volume's, or meta::kAdminLog
};

}  // namespace claudefs::manage::audit
