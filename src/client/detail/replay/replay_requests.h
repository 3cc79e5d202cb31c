// Requests during a replay. They wait for the cluster for as long as it takes, so an error is a shard's
// verdict, or `cancelled` when the mount ends.
#pragma once

#include "client/detail/replay/pending.h"
#include "client/detail/session/session.h"

namespace claudefs::client {

// Sends `op` exactly once, also if further sessions expire.
template <class Op>
Task<Result<typename Op::Reply>> replay_request(ClusterSession* session, ShardId shard, Op op) {
  const Buffer body = wire::encode(op);
  for (;;) {
    Result<Buffer> reply = co_await session->send_for_replay(shard, Op::kKind, body).result();
    if (reply) co_return wire::decode<typename Op::Reply>(*reply);
    if (reply.error().code != Errc::fenced) co_return fail(std::move(reply.error()));
  }
}

// The step of `change` with its content stored anew, since the old pins may have ended.
Task<Result<meta::Step>> with_stored_content(ClusterSession* session, PendingChange change);

}  // namespace claudefs::client
