// Finds content of volumes with tier=cache that is neither in the object store nor required to go there.
#include <algorithm>

#include "cluster/ask_shards.h"
#include "cluster/formats.h"
#include "data/detail/fsck/run.h"
#include "data/detail/tier/required.h"
#include "data/residence.h"
#include "meta/volumes.h"

namespace claudefs::data {
namespace {

using runtime::Task;
using ChunksOfFile = std::map<codec::ChunkHash, u64>;  // as find_residence() takes them

constexpr int kHopsToSegment = 3;  // by way of the chunk and its base

struct UnrequiredContent {
  std::set<InodeId> files;
  std::set<VolumeId> snapshots_of;
};

Task<Result<std::vector<SegmentId>>> find_unrequired_segments(FsckRun* run, ChunksOfFile chunks) {
  const Residence there = co_await find_residence(run->env, run->router, std::move(chunks));
  const auto replies =
      co_await cluster::ask_shards(run->env, run->router, ask_for_segments<FindUnrequired>(there.flash));
  std::vector<SegmentId> segments;
  for (const auto& [shard, reply] : replies) std::ranges::copy(reply.segments, std::back_inserter(segments));
  co_return segments;
}

Task<Result<void>> require_content(FsckRun* run, ChunksOfFile chunks, std::vector<SegmentId> segments) {
  std::map<ShardId, meta::RequireChunks> requests;
  for (const auto& [hash, bytes] : chunks)
    requests[meta::shard_of_chunk(hash, run->shards())].hashes.push_back(hash);
  co_await cluster::ask_shards(run->env, run->router, std::move(requests));
  co_await cluster::ask_shards(run->env, run->router, ask_for_segments<RequireSegments>(segments));
  co_return Result<void>();
}

Task<Result<void>> check_required_page(FsckRun* run, meta::ListRequiredChunks::Reply page, bool repairs,
                                       UnrequiredContent* out) {
  ChunksOfFile all;
  std::map<std::pair<InodeId, VolumeId>, ChunksOfFile> by_file;
  for (const auto& row : page.rows) all[row.hash] = by_file[{row.inode, row.volume}][row.hash] = 0;
  std::vector<SegmentId> segments = co_await find_unrequired_segments(run, all);
  if (segments.empty()) co_return Result<void>();
  for (int hop = 0; hop < kHopsToSegment; ++hop) co_await run->settle();
  std::set<SegmentId> confirmed;
  for (const auto& [file, chunks] : by_file) {
    const std::vector<SegmentId> own = co_await find_unrequired_segments(run, chunks);
    // A chunk that has just moved is in another segment each time.
    if (std::ranges::find_first_of(own, segments) == own.end()) continue;
    confirmed.insert(own.begin(), own.end());
    if (file.first != InodeId{})
      out->files.insert(file.first);
    else
      out->snapshots_of.insert(file.second);
  }
  if (repairs && !confirmed.empty())
    co_await require_content(run, std::move(all), std::vector(confirmed.begin(), confirmed.end()));
  co_return Result<void>();
}

Task<Result<void>> find_unrequired_content(FsckRun* run, bool repairs, UnrequiredContent* out) {
  for (ShardId shard{}; shard.value < run->shards(); ++shard.value) {
    run->progress({"backups: files of shard", shard.value, run->shards()});
    meta::ListRequiredChunks request;
    do {
      meta::ListRequiredChunks::Reply page = co_await run->router.call(shard, request);
      request.from = page.next;
      co_await check_required_page(run, std::move(page), repairs, out);
    } while (!request.from.empty());
  }
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> check_backups(FsckRun* run) {
  const cluster::Formats formats = cluster::formats_of(run->router.map());
  if (!run->options.asks_store || formats.level < 2) co_return Result<void>();
  const meta::ReadTierPoliciesReply policies =
      co_await run->router.call(ShardId{0}, meta::ReadTierPolicies());
  const auto is_tiered = [](const auto& row) { return row.policy.use == meta::TierUse::tiered; };
  if (std::ranges::none_of(policies.rows, is_tiered)) co_return Result<void>();
  const bool has_level = formats.level >= meta::kRequiredContentLevel,
             repairs = has_level && run->options.repair;
  UnrequiredContent found;
  const Result<void> searched = co_await find_unrequired_content(run, repairs, &found).result();
  if (!searched && searched.error().code != Errc::unsupported) co_return searched;  // older nodes cannot tell
  const std::string remedy = repairs     ? "it will be uploaded now"
                             : has_level ? "`claudefs fsck --store --repair` has it uploaded"
                                         : "finish the cluster's upgrade, which has it uploaded";
  for (const std::string& path : co_await find_paths(run, std::move(found.files)))
    run->found("backup", fmt::format("{} has content that backups lack: {}", path, remedy), repairs);
  if (found.snapshots_of.empty()) co_return Result<void>();
  const meta::ListVolumesReply listed = co_await run->router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : listed.volumes)
    if (found.snapshots_of.contains(volume.id) && volume.state == meta::VolumeState::active)
      run->found(
          "backup",
          fmt::format("snapshots of the volume '{}' have content that backups lack: {}", volume.name, remedy),
          repairs);
  co_return Result<void>();
}

}  // namespace claudefs::data
