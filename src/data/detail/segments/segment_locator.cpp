#include "data/detail/segments/segment_locator.h"

#include <algorithm>

#include "base/probe.h"

namespace claudefs::data {

constexpr runtime::Duration kMaxHintAge = std::chrono::seconds(5);
constexpr runtime::Duration kMaxHintWait = std::chrono::milliseconds(100);

struct SegmentLocator::Lookup {
  explicit Lookup(runtime::Executor& executor) : asked(executor.now()), answered(executor) {}
  const runtime::Instant asked;
  runtime::Event answered;
  FindSegments op;
  std::vector<SegmentRecord> records;
};

runtime::Task<SegmentsReply> SegmentLocator::locate(std::vector<SegmentId> segments) {
  std::map<ShardId, LookupPtr> fresh;
  std::vector<std::pair<SegmentId, LookupPtr>> awaited;
  for (const SegmentId segment : segments) {
    const LookupPtr* known = lookups_.find(segment);
    if (known != nullptr && env_.now() - (*known)->asked <= kMaxHintAge) {
      awaited.emplace_back(segment, *known);
      continue;
    }
    // Requests must not pile up for a shard that is unavailable.
    const auto oldest = unanswered_.find(shard_of(segment));
    if (oldest != unanswered_.end() && env_.now() - oldest->second->asked > kMaxHintWait) continue;
    LookupPtr& lookup = fresh[shard_of(segment)];
    if (lookup == nullptr) lookup = std::make_shared<Lookup>(env_.executor());
    lookup->op.segments.push_back(segment);
    lookups_.put(segment, lookup, 1);
    awaited.emplace_back(segment, lookup);
  }
  for (const auto& [shard, lookup] : fresh) scope_.spawn(ask(shard, lookup));

  SegmentsReply reply;
  for (const auto& [segment, lookup] : awaited) {
    if (!lookup->answered.is_set()) (void)co_await lookup->answered.wait_until(lookup->asked + kMaxHintWait);
    const auto record = std::ranges::find(lookup->records, segment, &SegmentRecord::id);
    if (record == lookup->records.end()) continue;
    if (record->state != SegmentState::sealed && record->state != SegmentState::dead) continue;
    CFS_PROBE(data_segment_hinted, "a reply with extents says where their segments are");
    reply.records.push_back(*record);
    reply.encrypted.push_back(record->encrypted ? 1 : 0);
  }
  co_return reply;
}

runtime::Task<void> SegmentLocator::ask(ShardId shard, LookupPtr lookup) {
  const bool is_oldest = unanswered_.try_emplace(shard, lookup).second;
  Result<SegmentsReply> reply = co_await router_.call(shard, std::move(lookup->op)).result();
  if (is_oldest) unanswered_.erase(shard);
  if (reply) lookup->records = reply->take_records();
  lookup->answered.set();
}

}  // namespace claudefs::data
