// What the cluster and its nodes say of the object store.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "cluster/shard_call.h"
#include "meta/tier.h"
#include "node/metadata_copier.h"
#include "node/object_store_keeper.h"

namespace claudefs::manage {

struct TierReport {
  meta::Tier tier;
  u64 stored = 0;   // bytes of segments that have a copy in the store
  u64 away = 0;     // the part of it that lies only there
  u64 waiting = 0;  // bytes of segments that are to get there
  u64 objects = 0;
  u32 shards_silent = 0;  // metadata shards that do not answer, and are not counted above
  struct Node {
    NodeId id{};
    std::optional<node::AskObjectStore::Reply> says;  // nothing: it does not answer
  };
  std::vector<Node> nodes;
  std::optional<node::AskCopiesReply> copies;  // of the metadata; nothing: shard 0 does not say
  u64 now = 0;                                 // seconds since 1970
};

// `router` must have a fresh map.
runtime::Task<Result<TierReport>> ask_tier(runtime::Env& env, net::Client& rpc, cluster::Router& router);
// Reads the tables of all metadata shards, so that nothing is overlooked: the figures of a TierReport are a
// few seconds old, and those of a shard whose leader has just begun are missing. Returns bytes of segments
// that lie only in the store, also of deleted files that are still being cleared away.
runtime::Task<Result<u64>> count_away(runtime::Env& env, cluster::Router& router);
// What the requests since each node's start cost, and what lies there costs in a month, in billionths.
struct TierCost {
  u64 puts = 0, gets = 0, read = 0;
  u64 month = 0;
};
TierCost cost_of(const TierReport& report);
std::string where_of(const meta::TierPlace& place);  // "bucket cold at https://s3.example.com, prefix a/"
std::string tier_text(const TierReport& report);
nlohmann::json tier_json(const TierReport& report);

}  // namespace claudefs::manage
