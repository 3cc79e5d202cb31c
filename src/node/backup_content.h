// Waits until the content that a backup names is in the object store, or says what is not.
// docs/architecture/metadata-copies.md, "Data".
#pragma once

#include <string>

#include "node/shard_copier.h"

namespace claudefs::node {

// Sets the objects and the completion time in `copy`, which outlives the call. Returns what the backup lacks;
// empty: it is complete. Errors: conflict (a shard has not kept its content).
runtime::Task<Result<std::string>> wait_for_content(meta::ShardService* service, MetadataCopy* copy);

}  // namespace claudefs::node
