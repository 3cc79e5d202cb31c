// For commands that came with level 2 or later (meta/level.h).
#pragma once

#include "meta/level.h"
#include "meta/service/namespace_service.h"

namespace claudefs::meta {

inline runtime::Task<Result<Buffer>> propose_from_level(NamespaceService& leader, u32 level, ShardId shard,
                                                        u16 kind, cluster::RequestId id, Buffer body) {
  if (level_of(leader.state(shard)) < level) co_return fail(Errc::unsupported, kNeedsLevel);
  co_return co_await leader.service().propose(shard, kind, id, std::move(body)).result();
}

// The procedure of a command that replicas of an older release do not know.
template <class Op, u32 kLevel = 2>
runtime::Task<Result<Buffer>> propose_if_known(NamespaceService& leader, Asked<Op> asked) {
  return propose_from_level(leader, kLevel, asked.shard, Op::kKind, asked.id, std::move(asked.body));
}

}  // namespace claudefs::meta
