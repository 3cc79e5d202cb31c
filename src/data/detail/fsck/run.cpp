#include "data/detail/fsck/run.h"

#include <algorithm>

#include "data/detail/index/deliveries.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

u64 FsckReport::repaired() const {
  return static_cast<u64>(std::ranges::count_if(findings, &FsckFinding::repaired));
}

Task<Result<FsckRun::Stamps>> FsckRun::stamp() { return stamp_shards(env, router); }

Task<Result<void>> FsckRun::drain(Stamps until) {
  return await_deliveries(env, router, std::move(until), options.stuck_after + 60s);
}

Task<Result<void>> FsckRun::settle() {
  Stamps until = co_await stamp();
  co_return co_await drain(std::move(until)).result();
}

Task<Result<FsckReport>> fsck(runtime::Env& env, net::Client& client, cluster::Router& router,
                              FsckOptions options, std::function<void(const FsckProgress&)> progress) {
  co_await router.refresh();
  FsckRun run{env, router, Nodes(env, client, router), options, std::move(progress), {}, {}};
  co_await check_names(run);
  co_await check_references(run);
  co_await check_segments(run);
  co_await check_lost_files(run);
  co_await check_backups(&run);
  co_await check_quota(run);
  co_await check_pending(run);
  co_return std::move(run.report);
}

// Finds work that has waited too long for another shard or for a purge.
Task<Result<void>> check_pending(FsckRun& run) {
  const auto look = [&run](ShardId shard, const meta::AuditPendingReply& now, Hlc clock) {
    const auto old = [&](Hlc at) {
      const auto limit = std::chrono::duration_cast<std::chrono::milliseconds>(run.options.stuck_after);
      return at != Hlc{} && (clock.value >> 16) > (at.value >> 16) + static_cast<u64>(limit.count());
    };
    std::string what;
    if (old(now.oldest_message)) what += fmt::format(" {} messages to other shards;", now.outbox);
    if (old(now.oldest_prepared)) what += fmt::format(" {} prepared transactions;", now.prepared);
    if (old(now.oldest_decision)) what += fmt::format(" {} decided transactions;", now.decisions);
    if (now.locks != 0 && now.prepared == 0) what += fmt::format(" {} locks of no transaction;", now.locks);
    return what.empty() ? what : fmt::format("shard {}:{} they should be done by now", shard, what);
  };
  for (u16 i = 0; i < run.shards(); ++i) {
    run.progress({"transactions", i, run.shards()});
    const ShardId shard{i};
    std::string stuck;
    // Look twice: what was seen may just be ending.
    for (int turn = 0; turn < 2; ++turn) {
      const meta::OutboxStatusReply clock = co_await run.router.call(shard, meta::OutboxStatus{});
      const meta::AuditPendingReply now = co_await run.router.call(shard, meta::AuditPending{});
      stuck = look(shard, now, clock.clock);
      if (stuck.empty()) break;
      co_await run.env.executor().sleep(2s);
    }
    if (!stuck.empty()) run.found("pending", stuck);
  }
  co_return Result<void>();
}

}  // namespace claudefs::data
