// For commands that came with level 2 or later (meta/level.h).
#pragma once

#include "meta/level.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {

// The procedure of a command that replicas of an older release do not know.
template <class Op, u32 kLevel = 2>
runtime::Task<Result<Buffer>> propose_if_known(NamespaceService& leader, Asked<Op> asked) {
  if (level_of(leader.state(asked.shard)) < kLevel) co_return fail(Errc::unsupported, kNeedsLevel);
  co_return co_await leader.service()
      .propose(asked.shard, Op::kKind, asked.id, std::move(asked.body))
      .result();
}

}  // namespace claudefs::meta
