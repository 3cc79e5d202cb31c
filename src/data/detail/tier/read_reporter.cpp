#include "data/detail/tier/read_reporter.h"

#include "data/operations.h"
#include "meta/session_volume.h"

namespace claudefs::data {

// Sessions without a volume are those of fsck and of background tasks.
ReadReporter::ReadReporter(cluster::Router& router, runtime::Scope& scope, SessionId session)
    : router_(router), scope_(scope) {
  const VolumeId volume = meta::volume_of(session);
  if (volume == VolumeId{} || meta::is_cache_volume(volume)) paused_until_ = runtime::Instant::never();
}

void ReadReporter::note(SegmentId segment) {
  constexpr std::chrono::seconds kOneRead{30};  // one pass reads a segment in many pieces
  const runtime::Instant now = scope_.executor().now();
  if (now < paused_until_) return;
  if (const runtime::Instant* last = counted_.find(segment); last != nullptr && now - *last < kOneRead)
    return;
  counted_.put(segment, now, 1);
  const auto [report, is_first] = unsent_.try_emplace(shard_of(segment));
  if (report->second.segments.size() < ReportReads::kSegmentsMax) report->second.segments.push_back(segment);
  if (is_first) scope_.spawn(send(shard_of(segment)));
}

runtime::Task<void> ReadReporter::send(ShardId shard) {
  constexpr std::chrono::seconds kDelay{5}, kPause{120};
  co_await scope_.executor().sleep(kDelay);
  ReportReads report = std::move(unsent_.extract(shard).mapped());
  const auto reply = co_await router_.call(shard, std::move(report));
  if (reply ? !reply->wanted : !is_retryable(reply.error().code))
    paused_until_ = scope_.executor().now() + kPause;
}

void ReadReporter::note_part(SegmentId segment) {
  constexpr u32 kWorthSparing = 8;  // fewer are programs that look at the heads of files
  const u32* before = parts_.find(segment);
  const u32 reads = (before != nullptr ? *before : 0) + 1;
  parts_.put(segment, reads % kWorthSparing, 1);
  if (reads < kWorthSparing) return;
  const auto [report, is_first] = unsent_parts_.try_emplace(shard_of(segment));
  if (report->second.size() < ReportReads::kSegmentsMax) report->second.insert(segment);
  if (is_first) scope_.spawn(send_parts(shard_of(segment)));
}

runtime::Task<void> ReadReporter::send_parts(ShardId shard) {
  co_await scope_.executor().sleep(std::chrono::seconds(30));
  const std::set<SegmentId> segments = std::move(unsent_parts_.extract(shard).mapped());
  ReportReads report;
  report.read_in_parts.assign(segments.begin(), segments.end());
  (void)co_await router_.call(shard, std::move(report)).result();
}

}  // namespace claudefs::data
