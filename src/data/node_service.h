// A server's part in the data plane. It answers journal and shard calls (data/messages.h). For the shards
// that it leads it works in the background: it seals open segments, restores redundancy, reclaims chunks and
// segments that nothing refers to, compacts segments that are partly dead, moves inline content into chunks,
// and stores chunks as deltas against similar ones. Now and then it also reads all that the node holds, to
// find damage early. Background work gives way to foreground calls.
#pragma once

#include <memory>

#include "data/chunk_io.h"
#include "data/scrub.h"
#include "meta/shard_service.h"
#include "net/rpc.h"
#include "objects/object_store.h"
#include "store/journal.h"
#include "store/shard_store.h"
#include "store/superblock.h"

namespace claudefs::data {

// How long a segment must not have changed before the second tier works on it. Short-lived data is gone by
// then, and data that still changes would not repay the work.
inline constexpr runtime::Duration kReduceAfter = std::chrono::hours(1);

// Shards move to emptier nodes as soon as one node is so far from the right amount, as a part of its size.
inline constexpr double kBalanceTolerance = 0.015;

// The cluster's object store for cold segments (docs/architecture/tier.md); nullptr: it has none now. Whoever
// works with it keeps the pointer until the work is done.
using ObjectStoreNow = std::function<std::shared_ptr<objects::ObjectStore>()>;
struct TierPace {
  runtime::Duration store_after = std::chrono::minutes(1);  // what waits longer is stored in a smaller object
  // As parts of a node's room for data: above the first, segments leave flash until the second is reached.
  double evict_above = 0.80;
  double evict_to = 0.60;
  // For so long content waits while clients move data through the node that uploads it.
  runtime::Duration gives_way = std::chrono::seconds(20);
  u64 memory = 128_MiB;  // of a node, for segments that it has just read from the store
  // In younger objects more will die soon, not least by the second tier.
  runtime::Duration rewrite_after = std::chrono::hours(24);
  runtime::Duration check_round = std::chrono::hours(1);  // some objects are asked for in each
};

// Totals of one reactor's background work since it started.
struct DataFigures {
  u64 reclaimed_bytes = 0;  // of segments that were freed
  u64 moved_bytes = 0;      // by compaction
  u64 saved_bytes = 0;      // how much shorter the second tier has made stored forms
  u64 balanced_bytes = 0;   // of shards that were moved to emptier nodes
};

// The background work for the shards of one reactor. Only that reactor may use it.
class LeaderService {
 public:
  virtual ~LeaderService() = default;
  virtual runtime::Task<void> stop() = 0;
  virtual DataFigures figures() const = 0;
  // What clients wrote until then goes to the object store as soon as it is sealed, if the shard is led here.
  virtual void store_soon(ShardId shard, meta::Hlc until) = 0;
  // For a further reactor: call it regularly, with the map of the main reactor's router.
  virtual void observe(const cluster::ClusterMap& map) = 0;
};

// The main reactor's, and all that the node does only once.
class NodeService : public LeaderService {
 public:
  struct Parts {  // all outlive it
    runtime::Env& env;
    net::Client& client;
    cluster::Router& router;
    net::MethodTable& methods;
    store::Journal& journal;
    store::ShardStore& shards;
    meta::ShardService& service;
    NodeId self{};
    runtime::Duration scrub_every = kScrubEvery;
    std::function<std::vector<ScrubFile>()> files;  // further files that scrubbing must read; may be empty
    runtime::Duration reduce_after = kReduceAfter;
    bool two_devices = false;  // journal and shards lie on different devices
    double balance_tolerance = kBalanceTolerance;
    ObjectStoreNow object_store = {};  // may be empty
    TierPace tier = {};
    net::ClusterId cluster = {};  // objects say whose they are
    // Bytes a second of background work while clients are active. 0: by the node's capacity.
    u64 repair_rate = 0;
    std::function<runtime::Task<void>(u64 bytes)> admit_background = {};  // waits for QoS; may be empty
  };
  static std::unique_ptr<NodeService> create(Parts parts);
  // Call it on a further reactor, with that reactor's parts. Limits and rates hold for all together.
  virtual std::unique_ptr<LeaderService> extend(Parts parts) = 0;
  // Why this node takes no data any more, by the device at fault; empty while the device is sound. A node
  // with one device calls it `data`.
  virtual std::string disk_fault(store::DeviceClass device) const = 0;
  // For a fault that no read or write has shown.
  virtual void take_out_disk(store::DeviceClass device, std::string why) = 0;
  // True while clients want to write and the cluster has no space for them.
  virtual bool writers_need_space() const = 0;
  virtual ScrubReply scrub(Scrub message) = 0;
  // Replaces Parts::scrub_every and Parts::reduce_after.
  virtual void set_pace(runtime::Duration scrub_every, runtime::Duration reduce_after) = 0;
  virtual void set_repair_rate(u64 rate) = 0;
};

// Registers the chunk index's and segment table's operations (data/ops/).
void register_data(meta::OperationTable& table);

}  // namespace claudefs::data
