#include "data/detail/repair/sealer.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/probe.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/index/wanted.h"
#include "data/messages.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kSealRound = 1s;
constexpr runtime::Duration kOpenTimeMax = 3s;  // writers begin a new segment before that
constexpr runtime::Duration kSealRetryAfter = 3s;
constexpr runtime::Duration kSealTimeout = 30s;
constexpr runtime::Duration kSealDamageCounts = 15s;
constexpr std::size_t kAtOnce = 32;
constexpr std::size_t kSealScanMax = 4096;

Task<void> Sealer::run(ShardId shard) {
  Times retry, seen;
  std::optional<u64> returns_seen;
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), kSealRound);
    co_await background_.warm(shard, meta::reads_by(read_open_segments, kSealScanMax + retry.size()));
    // A node that has started anew may have lost its journal. A new leader does not know who did.
    const bool at_once =
        std::exchange(returns_seen, background_.watch.returns()) != background_.watch.returns();
    const std::vector<SegmentRecord> records = due(shard, retry, seen, at_once);
    std::vector<Task<bool>> seals;
    for (const SegmentRecord& record : records) seals.push_back(seal(record));
    const std::vector<bool> done = co_await runtime::join_all(background_.env.executor(), std::move(seals));
    for (std::size_t i = 0; i < records.size(); ++i)
      if (!done[i]) retry[records[i].id] = background_.env.now() + kSealRetryAfter;
    background_.forget_past(retry);
  }
}

std::vector<SegmentRecord> Sealer::due(ShardId shard, const Times& retry, Times& seen, bool at_once) const {
  std::vector<SegmentRecord> out;
  const meta::ReadContext* state = background_.state(shard);
  if (state == nullptr) return out;
  std::vector<SegmentId> open;
  Times before = std::exchange(seen, {});
  const runtime::Instant now = background_.env.now();
  state->scan(kOpenSegmentPrefix, kOpenSegmentPrefix, [&](std::string_view key, std::string_view) {
    const auto id = parse_segment_key(key);
    if (!id) return true;
    const auto known = before.find(*id);
    seen.emplace(*id, at_once ? now - kOpenTimeMax : known == before.end() ? now : known->second);
    if (!retry.contains(*id)) open.push_back(*id);
    return open.size() < kSealScanMax;
  });
  for (const SegmentId id : open) {
    std::optional<SegmentRecord> record = state->load<SegmentRecord>(segment_key(id));
    if (!record || record->journals.empty()) continue;
    // If a holder is away, the data survives fewer failures: seal it at once. Its writer goes on in another
    // segment.
    const bool alone = !std::ranges::all_of(record->journals,
                                            [this](NodeId node) { return background_.nodes.writable(node); });
    // Use this node's own clock: the clock that granted the segment may have been set back since.
    if (!alone && now < seen.at(id) + kOpenTimeMax) continue;
    if (alone) CFS_PROBE(data_sealed_at_once, "a journal of a segment is away, and it is sealed at once");
    out.push_back(std::move(*record));
    if (out.size() == kAtOnce) break;
  }
  return out;
}

// Returns true if there is nothing left to do for the segment.
Task<bool> Sealer::seal(SegmentRecord record) {
  const auto permit = co_await permits_.acquire(background_.env.executor());
  co_await background_.warm(shard_of(record.id), meta::reads_by(read_segment_rows, record.id));
  Nodes& nodes = background_.nodes;
  std::size_t empty = 0, damaged = 0;
  std::vector<NodeId> journals = record.journals;
  std::ranges::sort(journals, {}, [&](NodeId node) { return std::pair(!nodes.usable(node), node); });
  for (const NodeId journal : journals) {
    const meta::ReadContext* state = background_.state(shard_of(record.id));
    if (state == nullptr) co_return false;
    const auto least_length = static_cast<u64>(std::max<i64>(record.live_bytes, 0));
    const std::optional<Stripe> stripe =
        nodes.layouts().place(record.id, wanted_of(*state, record.id), least_length, nodes.writable());
    if (!stripe) co_return false;
    SealFromJournal message;
    message.segment = record.id;
    message.generation = background_.next_generation(record.generation);
    message.data_shards = stripe->layout.data_shards;
    message.parity_shards = stripe->layout.parity_shards;
    message.nodes = stripe->nodes;
    auto reply = co_await nodes.call(journal, message, kSealTimeout).result();
    const bool lacks_data = reply ? reply->message.length < record.live_bytes
                                  : reply.error().code == Errc::corrupt || reply.error().code == Errc::stale;
    damaged += lacks_data ? 1 : 0;
    if (!reply) {
      CFS_PROBE(data_seal_failed, "a segment could not be sealed from one of its journals");
      log::debug("data", "sealing did not succeed",
                 {log::kv("segment", record.id), log::kv("journal", journal),
                  log::kv("error", reply.error().to_string())});
      continue;
    }
    const u32 length = reply->message.length;
    empty += length == 0 ? 1 : 0;
    if (length == 0) continue;
    if (length < record.live_bytes) {
      log::error("data", "a journal holds less of a segment than is referred to; trying another",
                 {log::kv("segment", record.id), log::kv("journal", journal), log::kv("held", length)});
      continue;
    }
    SealSegments op;
    op.segments.push_back({record.id, message.generation, stripe->layout, message.nodes, length});
    op.encrypted.push_back(reply->message.encrypted ? 1 : 0);
    const auto sealed = co_await background_.router.call(shard_of(record.id), std::move(op)).result();
    if (!sealed) co_return false;
    co_await drop_journals(std::move(record));
    co_return true;
  }
  if (damaged == journals.size() && record.live_bytes > 0) note_damaged(record.id);
  if (empty == journals.size()) co_return co_await forget_empty(std::move(record));
  co_return false;
}

// One failure proves nothing: another leader may just have sealed the segment.
void Sealer::note_damaged(SegmentId segment) {
  background_.forget_past(damaged_);
  const runtime::Instant until = background_.env.now() + kSealDamageCounts;
  if (!damaged_.insert_or_assign(segment, until).second) alert_until_ = until;
}

void Sealer::add_alerts(std::vector<cluster::Alert>& alerts) const {
  if (background_.env.now() < alert_until_)
    alerts.push_back({"journal_data_lost",
                      "some data is damaged or missing in every journal that held it: `claudefs fsck` names "
                      "the unreadable files"});
}

// The segment is closed at every journal, and all are empty, so nothing can come any more.
Task<bool> Sealer::forget_empty(SegmentRecord record) {
  CFS_PROBE(data_empty_segment_forgotten, "an open segment that nobody wrote to goes");
  RemoveSegments op;
  op.empty.push_back(record.id);
  const auto removed = co_await background_.router.call(shard_of(record.id), std::move(op)).result();
  if (!removed || removed->records.empty()) co_return false;
  co_await drop_journals(std::move(record));
  co_return true;
}

static Task<void> drop_at(Nodes& nodes, NodeId node, JournalDrop message) {
  (void)co_await nodes.call(node, std::move(message), 5s).result();
}

// Best effort: each node also asks now and then about the segments in its journal.
Task<void> Sealer::drop_journals(SegmentRecord record) {
  JournalDrop message;
  message.segments.push_back(record.id);
  std::vector<Task<void>> drops;
  for (const NodeId node : record.journals)
    if (background_.nodes.usable(node)) drops.push_back(drop_at(background_.nodes, node, message));
  co_await runtime::join_all(background_.env.executor(), std::move(drops));
}

}  // namespace claudefs::data
