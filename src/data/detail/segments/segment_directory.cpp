#include "data/detail/segments/segment_directory.h"
#include "cluster/ask_shards.h"

#include <algorithm>

namespace claudefs::data {

using namespace std::chrono_literals;

constexpr runtime::Duration kAskAgain = 30s;
constexpr u64 kPrefetchedRecords = 16;  // a power of two, so that an aligned run is in one shard

void SegmentHints::put(std::vector<SegmentRecord> records, runtime::Instant now) {
  const std::lock_guard lock(lock_);
  for (SegmentRecord& record : records) {
    const SegmentId id = record.id;
    hints_.put(id, {std::make_shared<const SegmentRecord>(std::move(record)), now}, 1);
  }
}

std::optional<SegmentHints::Hint> SegmentHints::take(SegmentId segment) {
  const std::lock_guard lock(lock_);
  const Hint* found = hints_.peek(segment);
  if (found == nullptr) return std::nullopt;
  const Hint hint = *found;
  hints_.erase(segment);
  return hint;
}

const SegmentDirectory::Known* SegmentDirectory::find_known(SegmentId segment) {
  if (const Known* known = known_.find(segment); known != nullptr || hints_ == nullptr) return known;
  if (std::optional<Known> hint = hints_->take(segment)) known_.put(segment, std::move(*hint), 1);
  return known_.find(segment);
}

void SegmentDirectory::forget(SegmentId segment) {
  known_.erase(segment);
  if (hints_ != nullptr) (void)hints_->take(segment);
}

// If a holder is away, its shards are made anew elsewhere before long. The old record still gives the bytes,
// but only by a rebuild from other shards, which costs more.
bool SegmentDirectory::is_outdated(const Known& known) const {
  if (env_.now() - known.at <= kAskAgain) return false;
  const bool away = known.record->state == SegmentState::away;  // perhaps it is back on flash
  return away ||
         !std::ranges::all_of(known.record->nodes, [this](NodeId node) { return nodes_.usable(node); });
}

runtime::Task<Result<SegmentPtr>> SegmentDirectory::find(SegmentId segment) {
  const Known* known = find_known(segment);
  if (known == nullptr && prefetch_enabled_) {
    const SegmentId first{segment.value / kPrefetchedRecords * kPrefetchedRecords};
    co_await prefetches_.get(first, [this, first] { return prefetch(this, first); });
    known = known_.find(segment);
  }
  if (known != nullptr && !is_outdated(*known)) co_return known->record;
  co_return co_await fetch(segment).result();
}

runtime::Task<Result<SegmentPtr>> SegmentDirectory::fetch(SegmentId segment) {
  return flights_.get(segment, [this, segment] { return ask(this, segment); });
}

runtime::Task<Result<SegmentPtr>> SegmentDirectory::ask(SegmentDirectory* self, SegmentId segment) {
  FindSegments op;
  op.segments.push_back(segment);
  SegmentsReply reply = co_await self->router_.call(shard_of(segment), std::move(op));
  if (reply.records.size() != 1 || reply.records.front().id != segment)
    co_return fail(Errc::corrupt,
                   fmt::format("the segment table answered for another segment than {}", segment));
  auto record = std::make_shared<const SegmentRecord>(std::move(reply.take_records().front()));
  self->known_.put(segment, {record, self->env_.now()}, 1);
  co_return SegmentPtr(std::move(record));
}

// Keeps only sealed records: an id that is not granted yet is reported as dead.
runtime::Task<Result<meta::Nothing>> SegmentDirectory::prefetch(SegmentDirectory* self, SegmentId first) {
  FindSegments op;
  for (u64 i = 0; i < kPrefetchedRecords; ++i) op.segments.push_back(SegmentId{first.value + i});
  SegmentsReply reply = co_await self->router_.call(shard_of(first), std::move(op));
  for (SegmentRecord& record : reply.take_records())
    if (record.state == SegmentState::sealed) self->put(std::move(record));
  co_return meta::Nothing();
}

runtime::Task<void> SegmentDirectory::fetch_missing(std::set<SegmentId> segments) {
  std::map<ShardId, FindSegments> asks;
  for (const SegmentId segment : segments)
    if (find_known(segment) == nullptr) asks[shard_of(segment)].segments.push_back(segment);
  if (asks.empty()) co_return;
  auto replies = co_await cluster::ask_shards(env_, router_, std::move(asks)).result();
  if (!replies) co_return;
  for (auto& [shard, reply] : *replies)
    for (SegmentRecord& record : reply.take_records())
      if (known_.find(record.id) == nullptr) put(std::move(record));
}

void SegmentDirectory::put(SegmentRecord record) {
  const SegmentId id = record.id;
  known_.put(id, {std::make_shared<const SegmentRecord>(std::move(record)), env_.now()}, 1);
}

}  // namespace claudefs::data
