#include "data/detail/holder/sweeper.h"

#include "base/log.h"
#include "runtime/periodic.h"
#include "store/strip_warming.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr std::size_t kBatch = 512;
constexpr std::size_t kBatchesPerAudit = 32;
constexpr runtime::Duration kMayComeWithin = 10min;  // from writing a shard to its place in the table

Task<void> Sweeper::sweep_journal() {
  std::vector<store::OpenSegment> held = journal_.segments();
  for (std::size_t at = 0; at < held.size(); at += kBatch) {
    std::set<SegmentId> batch;
    for (std::size_t i = at; i < std::min(held.size(), at + kBatch); ++i) batch.insert(held[i].segment);
    const std::map<SegmentId, SegmentRecord> records = co_await records_of(std::move(batch));
    for (const auto& [id, record] : records)
      if (record.state != SegmentState::open)
        runtime::report_outcome("sweep", co_await journal_.drop(id).result());
  }
}

// The records of the segments whose shard answers. A segment that its shard does not know is dead, because
// ids are granted before use.
Task<std::map<SegmentId, SegmentRecord>> Sweeper::records_of(std::set<SegmentId> segments) {
  std::map<ShardId, FindSegments> by_shard;
  for (const SegmentId id : segments) by_shard[shard_of(id)].segments.push_back(id);
  std::map<SegmentId, SegmentRecord> out;
  for (auto& [shard, op] : by_shard) {
    if (shard.value >= background_.router.shard_count()) continue;
    auto reply = co_await background_.router.call(shard, std::move(op)).result();
    if (!reply) continue;
    for (SegmentRecord& record : reply->records) out.insert_or_assign(record.id, std::move(record));
  }
  co_return out;
}

// A node that was down or cut off has missed deletions, and checks everything. Otherwise a sweep checks only
// the next part, so that an idle node does the same work at any size.
Task<void> Sweeper::sweep_shards() {
  while (shards_.is_checking_index() && !background_.stopping) co_await background_.env.executor().sleep(1s);
  Suspects suspects;
  std::vector<store::ShardKey> keys;
  keys.reserve(suspects_.size());
  for (const auto& [key, since] : suspects_) keys.push_back(key);
  co_await store::warm_strip_rows(background_.env, shards_, keys);
  std::erase_if(keys, [this](store::ShardKey key) { return !shards_.contains(key); });
  for (std::size_t at = 0; at < keys.size(); at += kBatch) {
    const std::span batch = std::span(keys).subspan(at, std::min(kBatch, keys.size() - at));
    co_await sweep_batch(std::vector(batch.begin(), batch.end()), suspects);
  }
  const bool checks_all =
      std::exchange(outages_seen_, background_.watch.returns()) != background_.watch.returns();
  if (checks_all) cursor_.reset();
  for (std::size_t batch = 0; (checks_all || batch < kBatchesPerAudit) && !background_.stopping; ++batch) {
    keys.clear();
    co_await store::warm_strip_list(background_.env, shards_, cursor_, kBatch);
    for (const store::ShardInfo& held : shards_.list(cursor_, kBatch)) keys.push_back(held.key);
    cursor_ = keys.size() == kBatch ? std::optional(keys.back()) : std::nullopt;
    co_await sweep_batch(keys, suspects);
    if (!cursor_) break;
    co_await background_.env.executor().sleep(50ms);
  }
  suspects_ = std::move(suspects);
}

// True if the table can never name this shard, which it does not name now: it only takes newer generations of
// segments that it knows.
static bool is_outdated(const SegmentRecord& record, const store::ShardKey& key) {
  return record.state == SegmentState::dead || (record.is_final() && key.generation <= record.generation);
}

// Deletes outdated shards, and those that the table has not named for a while: one that is not there now may
// be about to be put there. `suspects` belongs to the awaiting sweep_shards().
Task<void> Sweeper::sweep_batch(std::vector<store::ShardKey> keys, Suspects& suspects) {
  std::set<SegmentId> segments;
  for (const store::ShardKey& key : keys) segments.insert(key.segment);
  const std::map<SegmentId, SegmentRecord> records = co_await records_of(std::move(segments));
  std::size_t removed = 0;
  for (const store::ShardKey& key : keys) {
    const auto it = records.find(key.segment);
    if (it == records.end()) {
      outages_seen_.reset();  // its shard did not answer, so the next sweep is a full one too
      continue;
    }
    const SegmentRecord& record = it->second;
    const bool wanted = record.state == SegmentState::sealed && key.index < record.nodes.size() &&
                        record.key_of(key.index) == key && record.nodes[key.index] == background_.self;
    if (wanted) continue;
    const auto known = suspects_.find(key);
    const runtime::Instant since = known == suspects_.end() ? background_.env.now() : known->second;
    if (!is_outdated(record, key) && background_.env.now() - since < kMayComeWithin) {
      suspects.emplace(key, since);
      continue;
    }
    co_await store::warm_strip_rows(background_.env, shards_, std::vector(1, key));
    runtime::report_outcome("sweep", co_await shards_.remove(key).result());
    ++removed;
  }
  if (removed != 0) log::info("data", "removed shards that nothing refers to", {log::kv("shards", removed)});
}

}  // namespace claudefs::data
