#include "node/level_keeper.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/level.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::node {

using namespace std::chrono_literals;
using runtime::Task;

namespace {
constexpr runtime::Duration kFollowEvery = 500ms;  // as often as nodes hear of each other
}  // namespace

LevelKeeper::LevelKeeper(Parts parts)
    : parts_(std::move(parts)), stopped_(parts_.env.executor()), scope_(parts_.env.executor()) {}

void LevelKeeper::start(bool is_first) {
  is_first_ = is_first;
  scope_.spawn(follow());
}

Task<void> LevelKeeper::stop() {
  stopped_.set();
  co_await scope_.join();
}

// Once one node has the format there is no way back, so the others go the same way, also those that were
// away.
Task<void> LevelKeeper::follow() {
  do {
    const cluster::Formats formats = cluster::formats_of(parts_.map());
    // A new node has no shard to ask yet, but the level is never above the format of the directories.
    if (level_ < parts_.reads)
      level_ = std::max(level_, std::min({parts_.lowest_level(), parts_.reads, formats.begun}));
    if (formats.common != common_) {
      common_ = formats.common;
      common_since_ = parts_.env.now();
    }
    const u32 wanted = std::min(std::max(formats.begun, wanted_), parts_.reads);
    const Result<void> done = co_await parts_.raise(wanted).result();
    if (!done)
      log::warn("server", "the superblock cannot be written, trying again",
                {log::kv("error", done.error().to_string())});
    if (done && wanted == parts_.reads && level_ == parts_.reads) co_return;  // none of them ever falls
  } while (!co_await stopped_.wait_until(runtime::next_round(parts_.env.now(), kFollowEvery)));
}

bool LevelKeeper::is_due(const cluster::Formats& formats) const {
  const bool is_new = is_first_ && formats.away.empty();
  return asked_ || is_new ||
         (formats.common == common_ && parts_.env.now() - common_since_ >= parts_.time_to_go_back);
}

Task<void> LevelKeeper::lead(ShardId shard) {
  if (shard != ShardId{0}) co_return;
  for (;;) {
    runtime::report_outcome("cluster_level", co_await lead_once(shard).result());
    co_await runtime::sleep_until_round(parts_.env.executor(), kFollowEvery);
  }
}

Task<Result<void>> LevelKeeper::lead_once(ShardId shard) {
  const u32 level = meta::level_of(parts_.service.machine(shard)->reader());
  if (level >= parts_.reads) co_return Result<void>();
  cluster::Formats formats = cluster::formats_of(parts_.map());
  if (CFS_MUTANT(node_level_before_all)) formats.common = formats.stored = parts_.reads;
  if (formats.common <= level) co_return Result<void>();
  if (is_due(formats)) wanted_ = formats.common;
  if (formats.stored <= level) co_return Result<void>();
  co_await parts_.service.propose_op(shard, meta::SetLevel{formats.stored, is_first_ && level == 1});
  CFS_PROBE(node_level_raised, "all nodes have a newer format, and the cluster's level rises");
  log::info("cluster", "all nodes have the newer format; the cluster uses it from now on",
            {log::kv("format", formats.stored)});
  co_return Result<void>();
}

Task<Result<Buffer>> LevelKeeper::finish(ShardId shard) {
  if (shard != ShardId{0}) co_return fail(Errc::invalid_argument, "shard 0 decides the level");
  const cluster::ClusterMap map = parts_.map();
  cluster::Formats formats = cluster::formats_of(map);
  for (const cluster::NodeView& node : map.nodes) {  // a failed disk may not take the new superblock
    const std::string& fault = node.stats.disk_fault;
    if (node.state == cluster::NodeState::up && !fault.empty() && fault != cluster::kDrains)
      formats.away.push_back(node.id);
  }
  const bool is_ready = formats.older.empty() && formats.away.empty();
  asked_ = asked_ || is_ready;
  co_return wire::encode(meta::FinishUpgrade::Reply{formats.newest, formats.older, formats.away});
}

void register_level_keeper(meta::ShardService& service, const std::shared_ptr<LevelKeeper>& keeper) {
  service.add_leader_task([keeper](ShardId shard, Term) { return keeper->lead(shard); });
  service.add_procedure(meta::FinishUpgrade::kKind, [keeper](ShardId shard, cluster::RequestId, Buffer) {
    return keeper->finish(shard);
  });
}

}  // namespace claudefs::node
