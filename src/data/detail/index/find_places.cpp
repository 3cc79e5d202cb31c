#include "data/detail/index/find_places.h"

#include "cluster/ask_shards.h"

namespace claudefs::data {

runtime::Task<Result<Places>> find_places(runtime::Env* env, cluster::Router* router,
                                          std::vector<codec::ChunkHash> hashes) {
  std::map<ShardId, FindChunks> asks;
  for (const codec::ChunkHash& hash : hashes)
    asks[meta::shard_of_chunk(hash, router->shard_count())].hashes.push_back(hash);
  const auto asked = asks;
  Places out;
  for (auto& [shard, reply] : co_await cluster::ask_shards(*env, *router, std::move(asks))) {
    const std::vector<codec::ChunkHash>& wanted = asked.at(shard).hashes;
    for (std::size_t i = 0; i < reply.places.size() && i < wanted.size(); ++i)
      if (reply.places[i].found) out[wanted[i]] = std::move(reply.places[i]);
  }
  co_return out;
}

}  // namespace claudefs::data
