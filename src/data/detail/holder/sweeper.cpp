#include "data/detail/holder/sweeper.h"

#include "base/log.h"
#include "runtime/periodic.h"
#include "store/strip_warming.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr std::size_t kFirstBatch = 16, kBatch = 512;
constexpr runtime::Duration kBetweenBatches = 50ms;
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

void Sweeper::add_ranges(const std::vector<store::SegmentIds>& ranges) {
  for (auto [first, last] : ranges) {
    auto at = ranges_.upper_bound(first);
    if (at != ranges_.begin() && std::prev(at)->second >= first) --at;
    for (; at != ranges_.end() && at->first <= last; at = ranges_.erase(at)) {
      first = std::min(first, at->first);
      last = std::max(last, at->second);
    }
    if (first <= last) ranges_[first] = last;
  }
}

// A node that was down or cut off has missed deletions, and leaders of older releases do not say where.
void Sweeper::add_all_after_outage() {
  const std::vector<cluster::NodeFormats>& formats = background_.router.map().formats;
  const bool are_told = std::ranges::any_of(
      formats, [](const cluster::NodeFormats& node) { return node.level >= meta::kNodeScaleLevel; });
  if (std::exchange(outages_seen_, background_.watch.returns()) != background_.watch.returns() && !are_told)
    add_ranges({{SegmentId{}, SegmentId{~u64{0}}}});
}

Task<void> Sweeper::sweep_ranges() {
  if (shards_.is_checking_index()) co_return;
  add_all_after_outage();
  for (const auto& [first, last] : std::exchange(ranges_, {}))
    if (!co_await sweep_range({first, last})) add_ranges({{first, last}});
}

// Returns false if a shard did not answer.
Task<bool> Sweeper::sweep_range(store::SegmentIds range) {
  std::optional<store::ShardKey> after;
  if (range.first != SegmentId{}) after = {SegmentId{range.first.value - 1}, UINT8_MAX, UINT32_MAX};
  bool is_answered = true;
  // Most ranges are small, and a page costs its rows on every disk.
  for (std::size_t count = kFirstBatch; !background_.stopping; count = std::min(2 * count, kBatch)) {
    co_await store::warm_strip_list(background_.env, shards_, after, count);
    std::vector<store::ShardKey> keys;
    for (const store::ShardInfo& held : shards_.list(after, count))
      if (held.key.segment <= range.last) keys.push_back(held.key);
    is_answered &= co_await sweep_batch(keys, suspects_);
    if (keys.size() < count) break;
    after = keys.back();
    if (count == kBatch) co_await background_.env.executor().sleep(kBetweenBatches);
  }
  co_return is_answered;
}

// It checks only the next part, so that an idle node does the same work at any size.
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
    (void)co_await sweep_batch(std::vector(batch.begin(), batch.end()), suspects);
  }
  for (std::size_t batch = 0; batch < kBatchesPerAudit && !background_.stopping; ++batch) {
    keys.clear();
    co_await store::warm_strip_list(background_.env, shards_, cursor_, kBatch);
    for (const store::ShardInfo& held : shards_.list(cursor_, kBatch)) keys.push_back(held.key);
    cursor_ = keys.size() == kBatch ? std::optional(keys.back()) : std::nullopt;
    (void)co_await sweep_batch(keys, suspects);
    if (!cursor_) break;
    co_await background_.env.executor().sleep(kBetweenBatches);
  }
  suspects_ = std::move(suspects);
}

// True if the table can never name this shard, which it does not name now: it only takes newer generations of
// segments that it knows.
static bool is_outdated(const SegmentRecord& record, const store::ShardKey& key) {
  return record.state == SegmentState::dead || (record.is_final() && key.generation <= record.generation);
}

// Deletes outdated shards, and those that the table has not named for a while: one that is not there now may
// be about to be put there. `suspects` belongs to the caller. Returns false if a shard did not answer.
Task<bool> Sweeper::sweep_batch(std::vector<store::ShardKey> keys, Suspects& suspects) {
  std::set<SegmentId> segments;
  for (const store::ShardKey& key : keys) segments.insert(key.segment);
  const std::map<SegmentId, SegmentRecord> records = co_await records_of(std::move(segments));
  std::size_t removed = 0;
  bool is_answered = true;
  for (const store::ShardKey& key : keys) {
    const auto it = records.find(key.segment);
    if (it == records.end()) {
      is_answered = false;
      if (const auto known = suspects_.find(key); known != suspects_.end()) suspects.insert(*known);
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
  co_return is_answered;
}

}  // namespace claudefs::data
