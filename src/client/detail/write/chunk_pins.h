// Pins chunks that are stored already, for a commit that refers to another file's content.
#pragma once

#include "client/detail/session/session.h"

namespace claudefs::client {

inline constexpr meta::Hlc kPinnedForever{UINT64_MAX};  // the extents refer to no chunk

// Returns how long the pins last, or nothing if the index does not know one of the chunks (yet).
Task<Result<std::optional<meta::Hlc>>> pin_chunks(ClusterSession* session, std::vector<meta::Extent> extents);

}  // namespace claudefs::client
