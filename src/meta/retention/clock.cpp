#include "meta/retention/clock.h"

#include "meta/replica/open_files.h"
#include "meta/retention/rows.h"
#include "meta/service/namespace_service.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::meta::retention {
namespace {

using namespace std::chrono_literals;
constexpr u64 kStoreEveryMs = 60'000;  // a change of leader extends all periods by at most this
constexpr std::size_t kBatchSize = 256;

bool has_deadlines(const ReadContext& state) {
  return !expiring_by(state, ~u64{0}, 1).empty() || !candidates_due_by(state, INT64_MAX, 1).empty();
}

void read_due_rows(const ReadContext& state, i64 now) {
  (void)stored_clock(state);
  (void)expiring_by(state, ~u64{0}, kBatchSize);
  (void)candidates_due_by(state, now, kBatchSize);
}

// Returns true if more is due.
runtime::Task<Result<bool>> advance_shard(NamespaceService& leader, ShardId shard) {
  co_await leader.service().machine(shard)->warm_if_cold(reads_by(read_due_rows, leader.now().seconds));
  const ReadContext& state = leader.state(shard);
  const runtime::Instant now = leader.service().env().now();
  const u64 clock = leader.retention_clocks().read(*leader.service().machine(shard), now);
  AdvanceRetention op{.expiring = expiring_by(state, clock, kBatchSize)};
  if (now >= leader.trash_search(shard).open_files_known_at)
    op.candidates = candidates_due_by(state, leader.now().seconds, kBatchSize);
  const bool is_stale =
      clock - stored_clock(state) >= kStoreEveryMs && !expiring_by(state, ~u64{0}, 1).empty();
  if (op.expiring.empty() && op.candidates.empty() && !is_stale) co_return false;
  const bool is_full = std::max(op.expiring.size(), op.candidates.size()) == kBatchSize;
  op.candidates = co_await replica::mark_unfinished(&leader, shard, std::move(op.candidates));
  co_await leader.service().call_op(shard, std::move(op));  // unlike propose_op, this recalls leases
  co_return is_full;
}

}  // namespace

u64 Clocks::read(const ShardMachine& machine, runtime::Instant now) {
  const u64 stored = stored_clock(machine.reader());
  Start& start = started_[machine.reader().shard()];
  if (start.term == machine.applied_term()) {
    const u64 reading = start.clock_ms + static_cast<u64>((now - start.at) / 1ms);
    if (reading >= stored) return reading;  // unless the shard was restored from a backup
  }
  start = {machine.applied_term(), stored, now};
  return stored;
}

runtime::Task<void> run_clock(NamespaceService* leader, ShardId shard) {
  runtime::Executor& executor = leader->service().env().executor();
  while (!co_await leader->service().barrier(shard)) co_await executor.sleep(1s);
  const auto stored = std::make_shared<runtime::Condition>(executor);
  leader->service().machine(shard)->set_retention_listener([stored] { stored->notify_all(); });
  for (;;) {
    if (!co_await read_warmed(leader->service(), shard, has_deadlines)) co_await stored->wait();
    co_await runtime::sleep_until_round(executor, 1s);
    for (;;) {
      const Result<bool> more = co_await advance_shard(*leader, shard);
      if (!runtime::report_outcome("retention", more, shard) || !*more) break;
      co_await executor.sleep(5ms);
    }
  }
}

}  // namespace claudefs::meta::retention
