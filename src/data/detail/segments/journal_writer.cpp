#include "data/detail/segments/journal_writer.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "data/detail/index/wanted.h"
#include "data/messages.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kAppendTakes = 400ms;  // on a saturated link
constexpr runtime::Duration kOpenTime = 2s;        // after that the shard's leader seals the segment
constexpr runtime::Duration kAppendTimeout = 5s;

Task<Result<Appended>> JournalWriter::append(std::vector<Buffer> pieces) {
  auto pending = std::make_shared<Pending>(env_.executor());
  for (const Buffer& piece : pieces) pending->bytes += static_cast<u32>(piece.size());
  CFS_CHECK(pending->bytes <= kSmallSegmentMax);
  pending->pieces = std::move(pieces);
  queue_.push_back(pending);
  if (busy_ == lanes_ && lanes_ < kLanesMax) {
    ++lanes_;
    scope_.spawn(lane());
  } else {
    wake_.notify_one();
  }
  co_return co_await pending->done.wait();
}

Task<void> JournalWriter::lane() {
  std::optional<Open> open;
  for (;;) {
    while (queue_.empty()) co_await wake_.wait();
    ++busy_;
    Batch batch = take_batch();
    const runtime::Instant began = env_.now();
    Result<void> written = co_await write_batch(open, batch).result();
    fit_window(batch, env_.now() - began);
    if (!written)
      for (auto& pending : batch) pending->done.set(fail(written.error()));
    --busy_;
  }
}

// Larger appends would only queue in the network, where they time out and delay the renewal of the session.
void JournalWriter::fit_window(const Batch& batch, runtime::Duration took) {
  i64 bytes = 0;
  for (const auto& pending : batch) bytes += pending->bytes;
  i64 fitting = bytes * kAppendTakes / std::max(took, kAppendTakes / 2);
  if (took < kAppendTakes) fitting = std::max<i64>(fitting, window_);
  window_ = static_cast<u32>(std::clamp<i64>(fitting, kWindowMin, kWindowMax));
}

JournalWriter::Batch JournalWriter::take_batch() {
  Batch batch;
  u32 bytes = 0;
  while (!queue_.empty() && (batch.empty() || bytes + queue_.front()->bytes <= window_)) {
    bytes += queue_.front()->bytes;
    batch.push_back(std::move(queue_.front()));
    queue_.pop_front();
  }
  return batch;
}

Task<Result<void>> JournalWriter::write_batch(std::optional<Open>& open, Batch& batch) {
  std::vector<Buffer> pieces;
  u32 bytes = 0;
  for (const auto& pending : batch) {
    pieces.insert(pieces.end(), pending->pieces.begin(), pending->pieces.end());
    bytes += pending->bytes;
  }
  const Buffer whole = Buffer::join(pieces);
  PlaceSearch search(env_, nodes_);
  for (;;) {
    if (open && (env_.now() - open->granted.known_at > kOpenTime || open->length + bytes > kSmallSegmentMax ||
                 open->granted.wanted != pool_.wanted()))
      open.reset();
    if (!open) {
      const std::vector<NodeId> candidates = search.candidates();
      if (candidates.size() < std::min<std::size_t>(2, nodes_.total()) || candidates.empty()) {
        co_await search.next_round();
        continue;
      }
      open = co_await open_segment(candidates);
    }
    const std::vector<ShardFailure> failures =
        co_await append_to_all(*open, whole, search.timeout(kAppendTimeout));
    if (failures.empty()) break;
    CFS_PROBE(data_journal_changed,
              "an append did not reach all journals: the segment ends, and the bytes go to another");
    // One journal may have these bytes and another not, so write nothing more to this segment.
    open.reset();
    search.note(failures);
    co_await search.next_round();
  }
  for (const auto& pending : batch) {
    pending->done.set(Appended{open->granted.id, open->length, open->granted.at});
    open->length += pending->bytes;
  }
  co_return Result<void>();
}

std::vector<NodeId> JournalWriter::choose_journals(std::vector<NodeId> candidates, std::size_t count) {
  for (std::size_t i = 0; i + 1 < candidates.size(); ++i)
    std::swap(candidates[i], candidates[env_.random().between(i, candidates.size() - 1)]);
  return cluster::spread_over_racks(candidates, count, nodes_.racks());
}

Task<Result<JournalWriter::Open>> JournalWriter::open_segment(std::vector<NodeId> candidates) {
  Open open;
  do {
    open.journals = choose_journals(candidates, journals_for(pool_.wanted(), candidates.size()));
    open.granted = co_await pool_.grant_open(open.journals);
    // Only the grant says how many failures the data must survive now. If there are too few mirrors, the
    // segment stays empty and is forgotten.
    if (CFS_MUTANT(data_two_journals_for_all)) break;
  } while (open.journals.size() < journals_for(open.granted.wanted, candidates.size()));
  SegmentRecord record;
  record.id = open.granted.id;
  record.journals = open.journals;
  record.granted = open.granted.at;
  directory_.put(std::move(record));
  co_return open;
}

static Task<Result<void>> append_to(Nodes& nodes, NodeId node, JournalAppend message, Buffer bytes,
                                    runtime::Duration timeout) {
  co_await nodes.call(node, message, timeout, std::move(bytes));
  co_return Result<void>();
}

Task<std::vector<ShardFailure>> JournalWriter::append_to_all(const Open& open, Buffer bytes,
                                                             runtime::Duration timeout) {
  std::vector<Task<Result<void>>> appends;
  for (const NodeId node : open.journals)
    appends.push_back(append_to(nodes_, node, JournalAppend{open.granted.id, open.length, nodes_.writer()},
                                bytes, timeout));
  std::vector<Result<void>> results = co_await runtime::join_all(env_.executor(), std::move(appends));
  std::vector<ShardFailure> failures;
  if (CFS_MUTANT(data_ack_on_one_journal) &&
      std::any_of(results.begin(), results.end(), [](const auto& done) { return done.has_value(); }))
    co_return failures;
  for (std::size_t i = 0; i < results.size(); ++i)
    if (!results[i]) failures.push_back({open.journals[i], std::move(results[i].error())});
  co_return failures;
}

}  // namespace claudefs::data
