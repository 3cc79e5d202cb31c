// The rows that a shared lease covers. The leader grants it in service/lease_shared.cpp.
#pragma once

#include "meta/context.h"
#include "meta/shared_directory.h"

namespace claudefs::meta {

// Leaves `term` and the grants to the caller. Without a `directory` in the reply, it cannot be shared now.
Result<ShareDirectory::Reply> read_shared_directory(const ReadContext& context, const ShareDirectory& op);

}  // namespace claudefs::meta
