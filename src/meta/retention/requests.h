// The requests behind kRetentionXattr.
#pragma once

#include "meta/operation_table.h"
#include "meta/retention.h"

namespace claudefs::meta::retention {

RetentionStatus status_of(const ReadContext& state, const Inode& inode);
runtime::Task<Result<Buffer>> run_xattr_change(NamespaceService& leader, Asked<SetXattr> asked);

}  // namespace claudefs::meta::retention
