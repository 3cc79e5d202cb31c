// How a shard's leader executes PurgeFiles: docs/architecture/purge.md.
#pragma once

#include "meta/operation_table.h"
#include "meta/unused_files.h"

namespace claudefs::meta {

runtime::Task<Result<Buffer>> run_purge_files(NamespaceService& leader, Asked<PurgeFiles> asked);

}  // namespace claudefs::meta
