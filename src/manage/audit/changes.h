// Copies the change feeds of volumes with audit=on into their audit logs.
#pragma once

#include "feed/source.h"
#include "manage/audit/log.h"
#include "meta/shard_service.h"

namespace claudefs::manage::audit {

inline constexpr u64 kMaxChangeRecords = 5'000'000;  // of one log, which lies in one shard: about 2 GB

// Records all changes that are committed, if the volume has audit=on. Any number of callers may race: each
// change is recorded once. Errors: no_space (the log is full).
Task<Result<void>> record_changes(feed::Source source, u64 max_records = kMaxChangeRecords);
// Auditing stays on if the pending changes cannot be recorded.
Task<Result<void>> set_audited(feed::Source source, bool on, u64 max_records = kMaxChangeRecords);
// Deletes any consumer of the feed. For that of the audit log, this is audit=off.
Task<Result<void>> delete_consumer(feed::Source source, std::string name);
// A server's task. It works while the node leads shard 0.
Task<void> record_all_changes(meta::ShardService* service, cluster::Router* router);

}  // namespace claudefs::manage::audit
