// What fsck reads of snapshots.
#pragma once

#include "meta/audit.h"
#include "meta/context.h"

namespace claudefs::meta::history {

// A page of the extents that only snapshots have. `from` is a key of Table::version.
AuditExtentsReply audit_versions(const ReadContext& state, std::string from, u32 max_rows);

}  // namespace claudefs::meta::history
