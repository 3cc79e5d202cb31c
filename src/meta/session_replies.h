// Joins the replies of a node's reactors to requests about sessions, of which each knows its own shards.
// The main reactor's reply comes first.
#pragma once

#include <vector>

#include "base/buffer.h"
#include "base/result.h"

namespace claudefs::meta {

Result<Buffer> join_session_lists(const std::vector<Buffer>& replies);  // of AskSessions

}  // namespace claudefs::meta
