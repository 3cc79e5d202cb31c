#include "manage/reports/drain_report.h"

#include <algorithm>

#include <fmt/format.h>

#include "data/operations.h"
#include "manage/reports/text.h"
#include "runtime/scope.h"

namespace claudefs::manage {

std::string to_string(const DrainReport& report) {
  std::string out = fmt::format("{} of data and {} metadata shard{}", format_size(report.bytes),
                                report.members, report.members == 1 ? "" : "s");
  if (report.unanswered != 0) out += fmt::format("; {} metadata shards do not answer", report.unanswered);
  return out;
}

u32 members_on(const cluster::ClusterMap& map, const std::vector<NodeId>& nodes) {
  u32 out = 0;
  for (const cluster::ShardView& shard : map.shards)
    out += std::ranges::any_of(shard.replicas,
                               [&](NodeId node) { return std::ranges::count(nodes, node) != 0; });
  return out;
}

namespace {
runtime::Task<Result<u64>> ask_shard_for_held(cluster::Router& router, ShardId shard,
                                              data::StorageSummary ask) {
  const data::StorageSummaryReply reply = co_await router.call(shard, std::move(ask));
  if (!reply.unchecked.empty()) co_return fail(Errc::busy, "it has not looked yet");
  co_return reply.held_bytes;
}
}  // namespace

runtime::Task<DrainReport> ask_what_is_left(runtime::Env& env, cluster::Router& router, NodeId node) {
  const cluster::ClusterMap map = router.map();
  data::StorageSummary ask;
  ask.up = map.up();
  ask.held_by.push_back(node);
  std::vector<runtime::Task<Result<u64>>> asks;
  for (const cluster::ShardView& shard : map.shards)
    asks.push_back(ask_shard_for_held(router, shard.shard, ask));
  DrainReport out;
  out.members = members_on(map, ask.held_by);
  for (const Result<u64>& held : co_await runtime::join_all(env.executor(), std::move(asks)))
    if (held)
      out.bytes += *held;
    else
      ++out.unanswered;
  co_return out;
}

}  // namespace claudefs::manage
