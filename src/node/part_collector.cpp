#include "node/part_collector.h"

#include <algorithm>

#include "base/probe.h"

namespace claudefs::node {

using runtime::Task;

namespace {

constexpr std::chrono::hours kPartsWithin{1};
constexpr std::chrono::milliseconds kAskForPartsEvery{500};
// A second writer uses other names, so starting one too early costs only work.
constexpr runtime::Duration kWriterSilentAfter = 3 * kReportPartsEvery;

}  // namespace

PartCollector::PartCollector(meta::ShardService& service, std::vector<BeginShardCopy> orders,
                             NextNumber next_number)
    : service_(service),
      orders_(std::move(orders)),
      next_number_(std::move(next_number)),
      parts_(orders_.size(), Part{{}, service.env().now()}) {}

Task<Result<void>> PartCollector::send_orders(std::vector<ShardId> shards, u64 name) {
  std::vector<Task<Result<meta::Nothing>>> calls;
  calls.reserve(shards.size());
  for (const ShardId shard : shards) {
    BeginShardCopy order = orders_[shard.value];
    order.name = name;
    calls.push_back(service_.call_op(shard, std::move(order)));
  }
  for (const auto& begun : co_await runtime::join_all(service_.env().executor(), std::move(calls)))
    if (!begun) co_return fail(begun.error());
  for (const ShardId shard : shards) parts_[shard.value].heard = service_.env().now();
  co_return Result<void>();
}

Task<Result<void>> PartCollector::begin() {
  std::vector<ShardId> all;
  for (ShardId shard{}; shard.value < parts_.size(); ++shard.value) all.push_back(shard);
  return send_orders(std::move(all), 0);
}

void PartCollector::note(const ReportShardCopies& report) {
  if (report.copy != orders_.front().copy) return;
  for (const auto& [shard, encoded] : report.parts) {
    Result<ShardCopyReply> reply = wire::decode<ShardCopyReply>(encoded);
    if (reply && shard.value < parts_.size() && !parts_[shard.value].reply.done)
      parts_[shard.value] = {std::move(*reply), service_.env().now()};
  }
}

Task<Result<void>> PartCollector::ask(ShardId shard) {
  ShardCopyReply reply = co_await service_.call_op(shard, AskShardCopy{orders_.front().copy});
  if (reply.has_no_writer && !next_number_)
    co_return fail(Errc::conflict, fmt::format("shard {} has another leader now", shard));
  if (!reply.has_no_writer && !parts_[shard.value].reply.done)
    parts_[shard.value] = {std::move(reply), service_.env().now()};
  co_return Result<void>();
}

Task<Result<std::vector<ShardCopyReply>>> PartCollector::collect() {
  runtime::Env& env = service_.env();
  const auto is_done = [](const Part& part) { return part.reply.done; };
  for (const runtime::Instant end = env.now() + kPartsWithin; !std::ranges::all_of(parts_, is_done);) {
    if (env.now() >= end) co_return fail(Errc::timed_out, "some shards take too long");
    co_await env.executor().sleep(kAskForPartsEvery);
    std::vector<ShardId> orphaned;
    for (ShardId shard{}; shard.value < parts_.size(); ++shard.value) {
      const Part& part = parts_[shard.value];
      if (!is_done(part)) co_await ask(shard);
      if (!is_done(part) && env.now() - part.heard > kWriterSilentAfter) orphaned.push_back(shard);
    }
    if (orphaned.empty()) continue;
    CFS_PROBE(node_backup_part_resumed, "a new leader writes a shard's part of a backup from its own cut");
    const u64 name = co_await next_number_();
    co_await send_orders(std::move(orphaned), name);
  }
  std::vector<ShardCopyReply> replies;
  replies.reserve(parts_.size());
  for (const Part& part : parts_) replies.push_back(part.reply);
  co_return replies;
}

}  // namespace claudefs::node
