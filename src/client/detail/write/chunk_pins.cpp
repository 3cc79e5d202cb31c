#include "client/detail/write/chunk_pins.h"

#include "data/operations.h"

namespace claudefs::client {

Task<Result<std::optional<meta::Hlc>>> pin_chunks(ClusterSession* session,
                                                  std::vector<meta::Extent> extents) {
  std::map<ShardId, data::PinChunks> by_shard;
  for (const meta::Extent& extent : extents)
    if (const auto* chunk = std::get_if<meta::ChunkRef>(&extent.content))
      by_shard[meta::shard_of_chunk(chunk->hash, session->router().shard_count())].hashes.push_back(
          chunk->hash);
  std::vector<Task<Result<data::ChunkPlaces>>> calls;
  for (auto& [shard, op] : by_shard) calls.push_back(session->ask(shard, std::move(op)));
  std::vector<Result<data::ChunkPlaces>> replies =
      co_await runtime::join_all(session->common().env.executor(), std::move(calls));
  meta::Hlc until = kPinnedForever;
  for (Result<data::ChunkPlaces>& reply : replies) {
    if (!reply) co_return fail(std::move(reply.error()));
    for (const data::ChunkPlace& place : reply->places)
      if (!place.found) co_return std::optional<meta::Hlc>();
    until = std::min(until, reply->valid_until);
  }
  co_return std::optional<meta::Hlc>(until);
}

}  // namespace claudefs::client
