// Checks the segment table against the index (live bytes, places) and against the holders (are the shards
// there?).
#include <algorithm>
#include <set>

#include "data/detail/fsck/run.h"
#include "data/detail/segments/segment_reader.h"
#include "data/detail/tier/records.h"
#include "data/messages.h"

namespace claudefs::data {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

constexpr int kSegmentPasses = 4;
constexpr u64 kBytesPerSegment = 128;
constexpr runtime::Duration kProbeTimeout = 60s;  // the node opens a file for each segment of a page

struct Uses {
  i64 bytes = 0;
  u64 end = 0;  // of the last chunk
};
using UsesOf = std::map<SegmentId, Uses>;

Task<Result<void>> read_index(FsckRun& run, UsesOf& uses, Slice& slice, const std::set<SegmentId>& wanted) {
  for (u16 shard = 0; shard < run.shards(); ++shard) {
    run.progress({slice.label("segments") + ": adding up the index of shard", shard, run.shards()});
    Pages<AuditChunks> pages(run.router, ShardId{shard});
    while (co_await pages.next())
      for (const AuditChunksReply::Row& row : pages.page.rows) {
        const SegmentId segment = row.location.segment;
        if (wanted.empty() ? !slice.contains(segment) : !wanted.contains(segment)) continue;
        Uses& use = uses[segment];
        use.bytes += row.location.length;
        use.end = std::max(use.end, u64{row.location.offset} + row.location.length);
        if (wanted.empty()) slice.fit(uses);
      }
  }
  co_return Result<void>();
}

Task<Result<void>> compare(FsckRun& run, const SegmentRecord& record, Uses use) {
  if (record.is_final() && use.end > record.length) run.damaged.emplace(record.id, record);
  if (record.is_final() && use.end > record.length)
    run.found("lost_segment", fmt::format("segment {} has {} bytes, the index places a chunk that ends at {}",
                                          record.id, record.length, use.end));
  if (record.live_bytes == use.bytes) co_return Result<void>();
  bool repaired = false;
  if (run.options.repair) {
    const RepairSegment op{record.id, record.changed, use.bytes};
    repaired = (co_await run.router.call(shard_of(record.id), op).result()).has_value();
  }
  run.found("live_bytes",
            fmt::format("segment {} counts {} live bytes, the index has {} in it", record.id,
                        record.live_bytes, use.bytes),
            repaired);
  co_return Result<void>();
}

// Only a read shows whether the journals still have an open segment.
Task<Result<void>> ask_journals(FsckRun& run, const SegmentRecord& record, const UsesOf& uses) {
  const auto use = uses.find(record.id);
  if (use == uses.end()) co_return Result<void>();
  if (co_await is_unreadable(run, record, 0, static_cast<u32>(use->second.end)))
    run.damaged.emplace(record.id, record);
  co_return Result<void>();
}

Task<Result<ShardHoldsReply>> probe_holder(FsckRun& run, NodeId node, ShardHolds ask) {
  ask.probe = true;
  for (;; co_await run.env.executor().sleep(1s)) {
    auto reply = co_await run.nodes.call(node, ask, kProbeTimeout).result();
    if (reply) co_return std::move(reply->message);
    if (reply.error().code != Errc::overloaded) co_return fail(reply.error());
    run.progress({fmt::format("segments: waiting for node {} to check its strip index", node)});
  }
}

// Finds nodes that are up but lack shards that a record gives them. Looks again, because a shard may just
// have moved.
Task<Result<void>> ask_holders(FsckRun& run, std::vector<SegmentRecord> records) {
  std::map<SegmentId, NodeId> missing;  // reported even if they are rebuilt before the last look
  for (int turn = 0; turn < 3 && !records.empty(); ++turn) {
    if (turn != 0) {
      co_await run.env.executor().sleep(3s);
      std::map<ShardId, FindSegments> asks;
      for (const SegmentRecord& record : records) asks[shard_of(record.id)].segments.push_back(record.id);
      records.clear();
      for (auto& [shard, ask] : asks) {
        SegmentsReply now = co_await run.router.call(shard, std::move(ask));
        for (SegmentRecord& record : now.records)
          if (record.state == SegmentState::sealed && record.live_bytes > 0)
            records.push_back(std::move(record));
      }
    }
    std::map<NodeId, ShardHolds> asks;
    std::map<NodeId, std::vector<std::size_t>> owners;
    for (std::size_t r = 0; r < records.size(); ++r)
      for (u8 i = 0; i < records[r].nodes.size(); ++i) {
        asks[records[r].nodes[i]].keys.push_back(records[r].key_of(i));
        owners[records[r].nodes[i]].push_back(r);
      }
    std::map<std::size_t, unsigned> lacking;  // shards of each record
    for (auto& [node, ask] : asks) {
      if (!run.nodes.usable(node)) continue;
      const Result<ShardHoldsReply> reply = co_await probe_holder(run, node, std::move(ask)).result();
      if (!reply || reply->held.size() != owners[node].size()) continue;
      for (const store::ShardKey& key : reply->missing) missing.emplace(key.segment, node);
      for (std::size_t n = 0; n < owners[node].size(); ++n)
        if (reply->held[n] == 0) ++lacking[owners[node][n]];
    }
    std::vector<SegmentRecord> left;
    for (const auto& [r, shards] : lacking) {
      left.push_back(records[r]);
      if (shards > records[r].layout.parity_shards) run.damaged.insert_or_assign(records[r].id, records[r]);
    }
    records = std::move(left);
  }
  for (const SegmentRecord& record : records) {
    if (run.options.repair)
      for (u8 i = 0; i < record.nodes.size(); ++i) {
        const ReportBadCopy bad{record.id, record.key_of(i).generation, i, false};
        (void)co_await run.router.call(shard_of(record.id), bad).result();
      }
    if (missing.contains(record.id)) continue;
    run.found("shards",
              fmt::format("segment {}: nodes that are up lack shards of it; its leader lays it out anew",
                          record.id),
              run.options.repair);
  }
  for (const auto& [segment, node] : missing)
    run.found(
        "shards",
        fmt::format("segment {}: its strip file on node {} was deleted or truncated; a rebuild was requested",
                    segment, node),
        run.options.repair);
  co_return Result<void>();
}

// Reads a few bytes of each object. So it needs one request for what up to 32 segments hold.
Task<Result<void>> ask_store(FsckRun& run,
                             std::map<BlobId, std::vector<std::pair<SegmentId, StoredPlace>>> objects) {
  constexpr u32 kLooksAt = 64;
  std::vector<Task<Result<Buffer>>> reads;
  SegmentReader reader(run.env, run.nodes);
  for (const auto& [blob, parts] : objects) {
    const auto& [segment, place] = parts.front();
    const auto record = std::make_shared<SegmentRecord>();
    record->id = segment;
    record->state = SegmentState::away;
    reads.push_back(reader.read(record, {0, std::min(place.length, kLooksAt)}));
  }
  const std::vector<Result<Buffer>> got = co_await runtime::join_all(run.env.executor(), std::move(reads));
  std::size_t at = 0;
  for (const auto& [blob, parts] : objects) {
    const Result<Buffer>& answer = got[at++];
    if (answer || answer.error().code == Errc::stale) continue;  // stale: it is on flash again, or gone
    const bool lost = answer.error().code == Errc::not_found || answer.error().code == Errc::out_of_range;
    run.found("object", fmt::format("object {:016x} of the store {}: {}", blob.value,
                                    lost ? "is lost" : "could not be read", answer.error().to_string()));
    for (const auto& [segment, place] : parts)
      if (lost) run.lost.insert(segment);
  }
  co_return Result<void>();
}

// Segments that are only in the object store need a place there.
Task<Result<void>> check_places(FsckRun& run, ShardId shard, FindStored ask) {
  if (ask.segments.empty()) co_return Result<void>();
  const std::vector<SegmentId> asked = ask.segments;
  const FindStoredReply stored = co_await run.router.call(shard, std::move(ask));
  FindSegments again;  // it may just have come back to flash, or gone
  std::map<BlobId, std::vector<std::pair<SegmentId, StoredPlace>>> objects;
  for (std::size_t i = 0; i < std::min(asked.size(), stored.places.size()); ++i)
    if (const StoredPlace& place = stored.places[i]; place.blob == BlobId{})
      again.segments.push_back(asked[i]);
    else
      objects[place.blob].emplace_back(asked[i], place);
  if (run.options.asks_store) co_await ask_store(run, std::move(objects));
  if (again.segments.empty()) co_return Result<void>();
  const SegmentsReply now = co_await run.router.call(shard, std::move(again));
  for (const SegmentRecord& record : now.records) {
    if (record.state != SegmentState::away) continue;
    run.lost.insert(record.id);
    run.found("lost_segment",
              fmt::format("segment {} lies on no node, and the table names no object for it", record.id));
  }
  co_return Result<void>();
}

Task<Result<void>> check_segments_in(FsckRun& run, Slice& slice) {
  std::set<SegmentId> wanted;
  std::set<SegmentId> unknown;
  for (int number = 0; number < kSegmentPasses; ++number) {
    co_await run.settle();
    const FsckRun::Stamps start = co_await run.stamp();
    UsesOf uses;
    co_await read_index(run, uses, slice, wanted);
    co_await run.settle();
    std::set<SegmentId> changed, absent;
    for (const auto& [segment, use] : uses) absent.insert(segment);
    for (u16 shard = 0; shard < run.shards(); ++shard) {
      run.progress({slice.label("segments") + ": comparing the table of shard", shard, run.shards()});
      Pages<AuditSegments> pages(run.router, ShardId{shard});
      while (co_await pages.next()) {
        std::vector<SegmentRecord> sealed;
        FindStored away;
        for (const SegmentRecord& record : pages.page.records) {
          if (!slice.contains(record.id)) continue;
          if (number == 0) {
            ++run.report.segments;
            if (record.state == SegmentState::open) co_await ask_journals(run, record, uses);
            if (record.state == SegmentState::sealed && record.live_bytes > 0) sealed.push_back(record);
            if (record.state == SegmentState::away && record.live_bytes > 0)
              away.segments.push_back(record.id);
          }
          absent.erase(record.id);
          if (!wanted.empty() && !wanted.contains(record.id)) continue;
          const auto use = uses.find(record.id);
          if (record.changed > start[shard])
            changed.insert(record.id);
          else {
            const Uses used = use == uses.end() ? Uses{} : use->second;
            co_await compare(run, record, used);
          }
        }
        co_await ask_holders(run, std::move(sealed));
        co_await check_places(run, ShardId{shard}, std::move(away));
      }
    }
    // Chunks whose segment is not in the table. Report them only if that is so twice in a row, because they
    // may just have moved.
    for (const SegmentId segment : absent)
      if (unknown.contains(segment)) {
        run.lost.insert(segment);
        run.found("lost_segment",
                  fmt::format("the index has {} bytes in segment {}, which the table does not know",
                              uses[segment].bytes, segment));
      } else {
        changed.insert(segment);
      }
    unknown = std::move(absent);
    wanted = std::move(changed);
    if (wanted.empty()) co_return Result<void>();
  }
  run.report.undecided += wanted.size();
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> check_segments(FsckRun& run) {
  Slice slice(run.options.memory_bytes, kBytesPerSegment);
  do {
    co_await check_segments_in(run, slice);
  } while (slice.advance());
  co_return Result<void>();
}

}  // namespace claudefs::data
