// Copies the change feeds of volumes with audit=on into their audit logs.
#pragma once

#include "app/audit/log.h"
#include "feed/source.h"
#include "meta/shard_service.h"

namespace claudefs::app::audit {

// Records all changes that are committed, if the volume has audit=on. Any number of callers may race: each
// change is recorded once. Errors: no_space (the log is full).
Task<void> record_changes(feed::Source source);
Task<void> set_audited(feed::Source source, bool on);
// A server's task. It works while the node leads shard 0.
runtime::Task<void> record_all_changes(meta::ShardService* service, cluster::Router* router);

}  // namespace claudefs::app::audit
