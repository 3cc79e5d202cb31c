#include "data/detail/background/queues.h"

#include <algorithm>

#include "data/detail/background/segment_reads.h"
#include "data/detail/index/strip_sums.h"
#include "meta/level.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

// Pages begin small, because an idle task only peeks at its queue.
constexpr std::size_t kQueuePageMin = 8;
constexpr std::size_t kQueuePageMax = 256;
constexpr runtime::Duration kQueuePagePause = 5ms;
constexpr runtime::Duration kFallbackPause = 80ms;  // several tasks scan at once
constexpr runtime::Duration kIndexerRound = 2s;
constexpr runtime::Duration kIndexerPause = 20ms;

Task<std::optional<SegmentQueues>> SegmentQueues::open(Background* background, ShardId shard) {
  SegmentQueues queues(background, shard);
  co_await background->warm(shard, meta::reads_of_row(kIndexHeadKey));
  if (queues.state() == nullptr || background->stopping) co_return std::nullopt;
  queues.head_ = queues.state()->load<SegmentIndexHead>(kIndexHeadKey).value_or(SegmentIndexHead());
  if (queues.head_.is_complete()) co_return std::move(queues);
  queues.memory_ = std::make_unique<MemorySegmentIndex>();
  SegmentWalk walk(*background, shard);
  while (co_await walk.next()) {
    co_await background->warm(shard, reads_of_records(walk.segments));
    for (const SegmentRecord& record : walk.segments) queues.memory_->add(*queues.state(), record);
    if (!walk.saw_all()) co_await background->env.executor().sleep(kFallbackPause);
  }
  if (!walk.saw_all() || queues.state() == nullptr) co_return std::nullopt;
  queues.head_ = queues.memory_->head();
  co_return std::move(queues);
}

Task<bool> QueueWalk::next() {
  if (next_.empty()) co_return false;
  Background& background = queues_.background();
  if (rows_read_ >= kQueuePageMax) co_await background.env.executor().sleep(kQueuePagePause);
  const meta::ReadContext* state = queues_.state();
  failed_ = state == nullptr || background.stopping;
  if (failed_) co_return false;
  const std::size_t page = std::clamp(rows_read_, kQueuePageMin, kQueuePageMax);
  if (queues_.rows() == state)
    co_await background.warm(state->shard(), meta::reads_of_scan(prefix_, page + 1, next_));
  std::vector<SegmentId> ids;
  queues_.rows()->scan(prefix_, std::exchange(next_, {}), [&](std::string_view key, std::string_view) {
    if (!end_.empty() && key >= end_) return false;
    if (ids.size() == page)
      next_ = key;
    else
      ids.push_back(segment_in_queue(key));
    return next_.empty();
  });
  rows_read_ += ids.size();
  if (!ids.empty()) co_await background.warm(state->shard(), reads_of_segments(ids));
  segments.clear();
  for (const SegmentId id : ids)
    if (auto record = state->load<SegmentRecord>(segment_key(id))) segments.push_back(std::move(*record));
  co_return !ids.empty();
}

bool SegmentIndexer::has_work(ShardId shard) const {
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr || background_.stopping) return false;
  if (!state->load<SegmentIndexHead>(kIndexHeadKey).value_or(SegmentIndexHead()).is_complete())
    return meta::level_of(*state) >= 3;
  return !has_strip_sums(*state) && meta::level_of(*state) >= meta::kNodeScaleLevel;
}

// This never ends, because a restore from an older backup replaces the shard's rows.
Task<void> SegmentIndexer::run(ShardId shard) {
  runtime::Executor& executor = background_.env.executor();
  while (!background_.stopping) {
    meta::ShardMachine::Reads heads = [](const meta::ReadContext& rows) {
      (void)rows.get(kIndexHeadKey);
      (void)has_strip_sums(rows);
    };
    co_await background_.warm(shard, std::move(heads));
    while (has_work(shard)) {
      if (!co_await background_.router.call(shard, IndexSegments()).result()) break;
      co_await executor.sleep(kIndexerPause);
    }
    co_await runtime::sleep_until_round(executor, kIndexerRound);
  }
}

}  // namespace claudefs::data
