// Readers that leave no access time, and so make files look unused: docs/purge.md.
#pragma once

#include "cluster/shard_call.h"
#include "meta/unused_files.h"
#include "meta/volumes.h"
#include "runtime/env.h"

namespace claudefs::manage {

// Such a mount runs this for as long as it lives.
runtime::Task<void> report_unrecorded_reads(runtime::Env* env, cluster::Router* router,
                                            meta::NoteUnrecordedReads note);

// Says who may have read the volume unseen after `since`, in seconds since 1970. Empty: nobody is known.
runtime::Task<Result<std::string>> find_unrecorded_reader(cluster::Router* router, meta::Volume volume,
                                                          i64 since);

}  // namespace claudefs::manage
