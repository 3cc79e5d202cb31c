#include "data/detail/keys/reencryptor.h"

#include "base/probe.h"
#include "data/detail/background/segment_reads.h"
#include "data/detail/tier/cold_store.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

namespace {

constexpr u64 kReencryptFullPercent = 90;

// An unused grant does not count: its writer checks the epoch after sealing it. An empty segment does,
// because references to it may be in flight.
bool may_have_old_chunks(const SegmentRecord& record, Hlc cutoff) {
  return record.granted <= cutoff && (record.is_final() || !record.journals.empty());
}

}  // namespace

Reencryption Reencryptor::request(ShardId shard) const {
  const meta::ReadContext* state = background_.state(shard);
  return state == nullptr ? Reencryption{}
                          : state->load<Reencryption>(kReencryptionKey).value_or(Reencryption{});
}

GetReencryption::Reply Reencryptor::status(ShardId shard) {
  GetReencryption::Reply out = progress_[shard];
  const Reencryption row = request(shard);
  out.wanted = row.wanted;
  out.done = row.done;
  return out;
}

Task<void> Reencryptor::run(ShardId shard) {
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(background_.env.executor(), 4s);
    co_await background_.warm(shard, meta::reads_of_row(kReencryptionKey));
    const Reencryption row = request(shard);
    if (row.done >= row.wanted) continue;
    if (!co_await count(shard, row.cutoff)) continue;
    const Reencryption finished{.done = row.wanted};
    Result<void> done;
    if (progress_[shard].segments != 0)
      done = co_await rewrite(shard, row.cutoff).result();
    else
      runtime::report_outcome("reencrypt", co_await background_.router.call(shard, finished).result(), shard);
    runtime::report_outcome("reencrypt", done, shard);
    progress_[shard].problem = done ? "" : done.error().text;
    if (!done) co_await background_.env.executor().sleep(15s);
  }
}

Task<bool> Reencryptor::count(ShardId shard, Hlc cutoff) {
  u64 segments = 0, bytes = 0;
  SegmentWalk walk(background_, shard);
  while (co_await walk.next())
    for (const SegmentRecord& record : walk.segments) {
      if (!may_have_old_chunks(record, cutoff)) continue;
      ++segments;
      bytes += static_cast<u64>(std::max<i64>(record.live_bytes, 0));
    }
  progress_[shard].segments = segments;
  progress_[shard].bytes = bytes;
  co_return walk.saw_all();
}

Task<Result<void>> Reencryptor::rewrite(ShardId shard, Hlc cutoff) {
  Result<void> outcome;
  SegmentWalk walk(background_, shard);
  while (co_await walk.next()) {
    co_await background_.warm(shard, reads_of_records(walk.segments));
    std::erase_if(walk.segments, [&](const SegmentRecord& record) {
      return record.granted > cutoff || record.live_bytes <= 0 || !settled(record, background_.wall()) ||
             background_.cold.awaits_upload(background_, record);
    });
    for (const SegmentBatch& batch :
         into_batches(background_.state(shard), std::exchange(walk.segments, {}), background_.wall())) {
      while (!background_.stopping) {
        if (!co_await waits_for_uploads(&background_, shard, batch.kept)) break;
        progress_[shard].problem = "it waits for uploads to the object store";
        co_await background_.env.executor().sleep(1s);
        progress_[shard].problem.clear();
      }
      if (background_.stopping) break;
      if (background_.any_node_fuller_than(kReencryptFullPercent))
        co_return fail(Errc::no_space, fmt::format("a node is more than {} % full", kReencryptFullPercent));
      CFS_PROBE(data_reencryption, "segments are rewritten under a new key");
      const Result<u64> moved = co_await compactor_.rewrite(shard, batch).result();
      if (!moved) outcome = fail(moved.error());
      if (moved) progress_[shard].bytes -= std::min(progress_[shard].bytes, *moved);
    }
  }
  co_return outcome;
}

}  // namespace claudefs::data
