#include "data/detail/reduction/consolidator.h"

#include <algorithm>

#include "base/mutant.h"
#include "data/detail/reduction/repack_plan.h"
#include "meta/redundancy.h"
#include "meta/tier_policy.h"
#include "runtime/rounds.h"
#include "runtime/scope.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kConsolidateRound = 2s;
// The store writes what is inline at a flush to its disk, and keeps it until a compaction.
constexpr runtime::Duration kBusyConsolidateRound = 500ms;
constexpr u64 kLargeFileBytes = 4_MiB;  // as for a mount with default options

// A repack may wait for the throttle or the object store, and must not hold up inline content.
Task<void> Consolidator::run(ShardId shard) {
  std::vector<Task<void>> walks;
  for (const bool is_inline : {true, false}) walks.push_back(run_walk(shard, is_inline));
  co_await runtime::join_all(background_.env.executor(), std::move(walks));
}

Task<void> Consolidator::run_walk(ShardId shard, bool is_inline) {
  runtime::Env& env = background_.env;
  Walk walk{.is_inline = is_inline};
  ListedFiles listed{.caught_up = env.now()};
  runtime::Duration pause = kConsolidateRound;
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(env.executor(), pause);
    // One round at a time, so that other shards have their turn in between.
    const runtime::Instant began = env.now();
    bool hurries = co_await round(shard, walk);
    if (is_inline) hurries |= co_await round(shard, listed);
    pause = std::exchange(walk.is_busy, false) ? kBusyConsolidateRound : kConsolidateRound;
    if (hurries) pause = std::min(pause, (env.now() - began) / 2);
  }
}

Task<Result<Buffer>> Consolidator::read_run(VolumeId volume, std::vector<meta::Extent> extents) {
  u64 length = 0;
  for (const meta::Extent& extent : extents) length += extent.length;
  Buffer content = Buffer::allocate(length);
  u64 at = 0;
  for (const meta::Extent& extent : extents) {
    Buffer bytes;
    if (const auto* held = std::get_if<meta::InlineData>(&extent.content)) {
      bytes = held->bytes;
    } else {
      const meta::ChunkRef& ref = std::get<meta::ChunkRef>(extent.content);
      const ServerChunks::OfVolume policy = co_await chunks_.policy_of(volume);
      const ServerChunks::Domain domain = co_await chunks_.open(policy.domain);
      const Buffer plain = co_await domain.io->read(ref);
      if (plain.size() < u64{ref.offset_in_chunk} + extent.length)
        co_return fail(Errc::corrupt, "an extent reaches past the end of its chunk");
      bytes = plain.slice(ref.offset_in_chunk, extent.length);
    }
    if (bytes.size() != extent.length) co_return fail(Errc::corrupt, "an inline extent has another length");
    std::memcpy(content.data() + at, bytes.data(), bytes.size());
    at += bytes.size();
  }
  co_return content;
}

// `batch` belongs to the awaiting caller. Returns the bytes that it has added.
Task<Result<u64>> Consolidator::add_to_batch(meta::RegionWork work, Batch& batch) {
  std::vector<Buffer> chunks;
  u64 bytes = 0;
  for (std::vector<meta::Extent>& group : group_for_repack(work.extents)) {
    chunks.push_back(co_await read_run(work.region.volume, std::move(group)));
    bytes += chunks.back().size();
  }
  std::ranges::move(chunks, std::back_inserter(batch.chunks));
  batch.bytes += bytes;
  if (!work.extents.empty() && work.extents.back().offset >= kLargeFileBytes)
    batch.bytes_of_large_files += bytes;
  batch.regions.push_back(std::move(work));
  co_return bytes;
}

// The volume as which to write. If `volume` asks for a redundancy, or has a say in what goes to the object
// store, writes as its own mounts do, so that the content is kept so from the start.
static VolumeId writer_for(const meta::ReadContext* shard, VolumeId volume, VolumeId domain) {
  if (CFS_MUTANT(data_consolidates_into_another_domain)) return VolumeId{};
  const bool asks = shard != nullptr && (meta::redundancy_of(*shard, volume).is_set() ||
                                         meta::tier_policy_of(*shard, volume).use != meta::TierUse::cache);
  if (CFS_MUTANT(data_consolidates_as_nobody)) return domain;
  return asks ? volume : domain;
}

// Takes the chunks out of `batch`, which belongs to the awaiting caller.
Task<Result<StoredChunks>> Consolidator::store(ShardId shard, VolumeId volume, Batch& batch) {
  if (batch.chunks.empty()) co_return StoredChunks();
  const ServerChunks::OfVolume policy = co_await chunks_.policy_of(volume);
  const ServerChunks::Domain domain =
      co_await chunks_.open(writer_for(background_.state(shard), volume, policy.domain));
  domain.io->set_codec(policy.options);
  const Source source = 2 * batch.bytes_of_large_files > batch.bytes ? Source::large_file : Source::other;
  co_return co_await domain.io->store(std::move(batch.chunks), source);
}

}  // namespace claudefs::data
