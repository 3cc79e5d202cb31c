#include "data/detail/index/deliveries.h"

#include <algorithm>

#include <fmt/format.h>

#include "cluster/ask_shards.h"
#include "meta/operations.h"

namespace claudefs::data {

using runtime::Task;

Task<Result<ShardStamps>> stamp_shards(runtime::Env& env, cluster::Router& router) {
  ShardStamps out;
  const auto now = co_await cluster::ask_all_shards(env, router, meta::OutboxStatus());
  for (const auto& [shard, status] : now) out.push_back(status.clock);
  co_return out;
}

Task<Result<void>> await_deliveries(runtime::Env& env, cluster::Router& router, ShardStamps until,
                                    runtime::Duration limit) {
  const runtime::Instant deadline = env.now() + limit;
  for (;;) {
    const auto now = co_await cluster::ask_all_shards(env, router, meta::OutboxStatus());
    const auto waiting = std::ranges::count_if(
        now, [&](const auto& status) { return status.second.delivered < until[status.first.value]; });
    if (waiting == 0) co_return Result<void>();
    if (env.now() > deadline)
      co_return fail(Errc::timed_out,
                     fmt::format("messages of {} shards do not arrive at others: is every node up? see "
                                 "`claudefs status`",
                                 waiting));
    co_await env.executor().sleep(std::chrono::milliseconds(50));
  }
}

}  // namespace claudefs::data
