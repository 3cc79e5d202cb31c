#include "data/detail/reduction/consolidator.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "data/detail/index/pages.h"
#include "meta/commands.h"
#include "meta/hlc.h"
#include "meta/inline_content.h"
#include "meta/redundancy.h"
#include "meta/tier_policy.h"
#include "meta/warming.h"
#include "runtime/periodic.h"
#include "runtime/rounds.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kConsolidateRound = 2s;
// Many files of a short burst are removed again soon, and its program wants the processor. So only a longer
// backlog is worked off at once.
constexpr runtime::Duration kBacklogAfter = 30s;
constexpr u32 kInodesAtOnce = 256;

Task<void> Consolidator::run(ShardId shard) {
  Skips skips;
  Repacking repacking;
  runtime::Env& env = background_.env;
  runtime::Duration pause = kConsolidateRound;
  runtime::Instant caught_up = env.now();
  while (!background_.stopping) {
    co_await runtime::sleep_until_round(env.executor(), std::exchange(pause, kConsolidateRound));
    background_.forget_past(skips);
    const runtime::Instant repack_began = env.now();
    if (co_await repack_round(shard, repacking)) pause = std::min(pause, (env.now() - repack_began) / 2);
    // Look into the state and do not ask the leader, though it is here: that would keep the shard's Raft
    // group awake.
    co_await background_.warm(shard, meta::reads_by(meta::has_inline_content));
    const meta::ReadContext* state = background_.state(shard);
    if (state == nullptr || !meta::has_inline_content(*state)) {
      caught_up = env.now();
      continue;
    }
    const auto permit = co_await permits_.acquire(background_.env.executor());
    // One round at a time, so that other shards have their turn in between.
    const runtime::Instant began = env.now();
    const Result<std::size_t> moved = co_await round(shard, skips).result();
    if (moved && *moved < kInodesAtOnce / 2) caught_up = env.now();
    if (moved && env.now() - caught_up >= kBacklogAfter) pause = std::min(pause, (env.now() - began) / 2);
    runtime::report_outcome("consolidate", moved, shard);
  }
}

Task<Result<std::size_t>> Consolidator::round(ShardId shard, Skips& skips) {
  meta::ListInline list;
  list.idle_before = meta::hlc_before(background_.wall(), kConsolidateIdleMilliseconds);
  list.inodes_max = kInodesAtOnce + static_cast<u32>(skips.size());
  const meta::ListInlineReply idle = co_await background_.router.call(shard, list);
  std::vector<Rewrite> rewrites;
  u64 bytes = 0;
  std::size_t moved = 0;
  for (const InodeId inode : idle.inodes) {
    if (skips.contains(inode)) continue;
    // Whether it succeeds or not, do not try again at once.
    skips[inode] = background_.env.now() + kConsolidateRetryAfter;
    const Result<void> collected = co_await collect(inode, rewrites, bytes).result();
    if (!collected)
      log::debug("data", "a file's inline content cannot be moved now",
                 {log::kv("inode", inode), log::kv("error", collected.error().to_string())});
    if (bytes < kConsolidateBytesAtOnce) continue;
    moved += rewrites.size();
    co_await move(std::exchange(rewrites, {}), skips);
    bytes = 0;
  }
  moved += rewrites.size();
  if (!rewrites.empty()) co_await move(std::move(rewrites), skips);
  co_return moved;
}

// `rewrites` and `bytes` belong to the awaiting round().
Task<Result<void>> Consolidator::collect(InodeId inode, std::vector<Rewrite>& rewrites, u64& bytes) {
  meta::GetExtents ask;
  ask.inode = inode;
  ask.length = meta::kFileSizeMax;
  Rewrite rewrite;
  rewrite.inode = inode;
  Pages<meta::GetExtents> pages(background_.router, inode.shard(), ask);
  for (bool first = true; bytes < kConsolidateBytesAtOnce && co_await pages.next(); first = false) {
    const meta::GetExtentsReply& page = pages.page;
    if (!first && page.inode.data_version != rewrite.data_version)
      co_return fail(Errc::conflict, "written meanwhile");
    rewrite.data_version = page.inode.data_version;
    rewrite.volume = page.inode.volume;
    for (const Run& run : plan_runs(page.extents)) {
      const std::vector<meta::Extent> extents(page.extents.begin() + static_cast<std::ptrdiff_t>(run.first),
                                              page.extents.begin() + static_cast<std::ptrdiff_t>(run.end));
      const Buffer content = co_await read_run(rewrite.volume, extents);
      for (u64 at = 0; at < content.size(); at += kJoinedMax) {
        const u64 length = std::min<u64>(kJoinedMax, content.size() - at);
        rewrite.pieces.push_back({extents.front().offset + at, content.slice(at, length)});
      }
      bytes += content.size();
    }
  }
  if (!rewrite.pieces.empty()) rewrites.push_back(std::move(rewrite));
  co_return Result<void>();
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

// Moves the files of each volume separately, so that trouble with one volume does not hinder the others.
// `skips` belongs to the awaiting run().
Task<Result<void>> Consolidator::move(std::vector<Rewrite> rewrites, Skips& skips) {
  std::map<VolumeId, std::vector<Rewrite>> by_volume;
  for (Rewrite& rewrite : rewrites) by_volume[rewrite.volume].push_back(std::move(rewrite));
  Result<void> out;
  for (auto& [volume, of_one] : by_volume) {
    Result<void> moved = co_await move(volume, std::move(of_one), skips).result();
    if (!moved) out = std::move(moved);
  }
  co_return out;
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

Task<Result<StoredChunks>> Consolidator::store(ShardId shard, VolumeId volume, std::vector<Buffer> plain) {
  const ServerChunks::OfVolume policy = co_await chunks_.policy_of(volume);
  const ServerChunks::Domain domain =
      co_await chunks_.open(writer_for(background_.state(shard), volume, policy.domain));
  domain.io->set_codec(policy.options);
  co_return co_await domain.io->store(std::move(plain));
}

// `skips` belongs to the awaiting run().
Task<Result<void>> Consolidator::move(VolumeId volume, std::vector<Rewrite> rewrites, Skips& skips) {
  const ShardId shard = rewrites.front().inode.shard();
  std::vector<Buffer> plain;
  for (const Rewrite& rewrite : rewrites)
    for (const Rewrite::Piece& piece : rewrite.pieces) plain.push_back(piece.bytes);
  const StoredChunks stored = co_await store(shard, volume, std::move(plain));
  auto chunk = stored.chunks.begin();
  meta::RewriteContents all;
  for (const Rewrite& rewrite : rewrites) {
    meta::CommitWrite op;
    op.inode = rewrite.inode;
    for (const Rewrite::Piece& piece : rewrite.pieces)
      op.extents.push_back({piece.offset, piece.bytes.size(), (chunk++)->ref});
    op.if_data_version = rewrite.data_version;
    op.keep_data_version = true;
    op.valid_until = stored.valid_until;
    all.rewrites.push_back(std::move(op));
  }
  const meta::RewriteContents::Reply reply = co_await background_.router.call(shard, std::move(all));
  for (const InodeId inode : reply.done) skips.erase(inode);
  co_return Result<void>();
}

}  // namespace claudefs::data
