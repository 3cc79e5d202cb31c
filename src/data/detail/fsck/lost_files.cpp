// Names the files that have lost content, for whoever restores them from elsewhere.
#include <set>

#include "cluster/ask_shards.h"
#include "data/detail/fsck/run.h"
#include "data/detail/index/lost_chunks.h"
#include "data/detail/segments/segment_reader.h"
#include "meta/volumes.h"

namespace claudefs::data {
namespace {

using runtime::Task;

using Chunks = std::set<codec::ChunkHash>;

Task<Result<bool>> is_lost_location(FsckRun& run, Location at) {
  if (run.lost.contains(at.segment)) co_return true;
  const auto damaged = run.damaged.find(at.segment);
  if (damaged == run.damaged.end()) co_return false;
  co_return co_await is_unreadable(run, damaged->second, at.offset, at.length);
}

Task<Result<Chunks>> find_lost_chunks(FsckRun& run) {
  Chunks lost = run.lost_chunks, built_on_them;
  for (u16 shard = 0; shard < run.shards(); ++shard) {
    run.progress({"lost content: index of shard", shard, run.shards()});
    Pages<AuditChunks> pages(run.router, ShardId{shard});
    while (co_await pages.next())
      for (const AuditChunksReply::Row& row : pages.page.rows)
        if (co_await is_lost_location(run, row.location)) lost.insert(row.hash);
  }
  AuditChunks deltas;
  deltas.deltas_only = true;
  for (u16 shard = 0; shard < run.shards(); ++shard) {
    Pages<AuditChunks> pages(run.router, ShardId{shard}, deltas);
    while (co_await pages.next())
      for (const AuditChunksReply::Row& row : pages.page.rows)
        if (row.base && lost.contains(*row.base)) built_on_them.insert(row.hash);
  }
  lost.merge(built_on_them);
  co_return lost;
}

Task<Result<void>> mark_chunks_lost(FsckRun& run, const Chunks& lost) {
  constexpr std::size_t kPerRound = 4096;
  for (auto next = lost.begin(); next != lost.end();) {
    std::map<ShardId, MarkChunksLost> by_shard;
    for (std::size_t n = 0; n < kPerRound && next != lost.end(); ++n, ++next)
      by_shard[meta::shard_of_chunk(*next, run.shards())].hashes.push_back(*next);
    co_await cluster::ask_shards(run.env, run.router, std::move(by_shard));
  }
  co_return Result<void>();
}

Task<Result<bool>> is_still_absent(FsckRun& run, codec::ChunkHash hash) {
  FindChunks ask;
  ask.hashes.push_back(hash);
  const ChunkPlaces reply =
      co_await run.router.call(meta::shard_of_chunk(hash, run.shards()), std::move(ask));
  co_return reply.places.size() == 1 && !reply.places.front().found;
}

struct DamagedFiles {
  std::set<InodeId> live;
  std::map<VolumeId, std::set<InodeId>> in_snapshots;
};

Task<Result<void>> report_snapshots(FsckRun& run, const DamagedFiles& files) {
  const meta::ListVolumesReply listed = co_await run.router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : listed.volumes)
    if (const auto damaged = files.in_snapshots.find(volume.id);
        damaged != files.in_snapshots.end() && volume.state == meta::VolumeState::active)
      run.found("snapshot_content",
                fmt::format("earlier versions of {} files in snapshots of the volume '{}' have lost content, "
                            "and reads of it fail: delete the snapshots that have them",
                            damaged->second.size(), volume.name));
  co_return Result<void>();
}

Task<Result<DamagedFiles>> find_files(FsckRun& run, const Chunks& lost) {
  DamagedFiles out;
  for (u16 shard = 0; shard < run.shards(); ++shard) {
    run.progress({"lost content: files of shard", shard, run.shards()});
    meta::AuditExtents ask;
    for (bool more = true; more;) {
      meta::AuditExtentsReply page = co_await run.router.call(ShardId{shard}, ask);
      for (const meta::AuditExtentsReply::Row& row : page.rows) {
        bool damaged = lost.contains(row.hash);
        if (!damaged && run.absent_chunks.contains(row.hash))
          damaged = co_await is_still_absent(run, row.hash);
        if (damaged)
          (page.snapshots_of == VolumeId{} ? out.live : out.in_snapshots[page.snapshots_of])
              .insert(row.inode);
      }
      ask.from = std::move(page.next);
      more = !page.end;
    }
  }
  co_return out;
}

// The file may have been written anew meanwhile, or be gone.
Task<Result<u64>> count_lost_bytes(FsckRun& run, const Chunks& lost, InodeId file) {
  meta::GetExtents ask;
  ask.inode = file;
  ask.length = meta::kFileSizeMax;
  Pages<meta::GetExtents> pages(run.router, file.shard(), ask);
  u64 bytes = 0;
  for (;;) {
    const Result<bool> more = co_await pages.next().result();
    if (!more) co_return more.error().code == Errc::stale ? Result<u64>(0) : fail(more.error());
    if (!*more) co_return bytes;
    for (const meta::Extent& extent : pages.page.extents)
      if (const auto* ref = std::get_if<meta::ChunkRef>(&extent.content))
        if (lost.contains(ref->hash)) bytes += extent.length;
  }
}

// How to get from an inode up to the root of its volume.
struct Ways {
  struct Step {
    InodeId directory{};  // or a part of one that is split
    std::string name;
  };
  std::multimap<InodeId, Step> up;  // files may have several names
  std::map<InodeId, std::string> roots;
  std::map<InodeId, InodeId> whole;  // the directory that a part belongs to
};

// Adds the names of `inodes`, and returns the directories that have them.
Task<Result<std::set<InodeId>>> find_parents(FsckRun& run, Ways& ways, std::set<InodeId> inodes) {
  std::set<InodeId> places, out;
  for (u16 shard = 0; shard < run.shards(); ++shard) {
    run.progress({"lost content: names of shard", shard, run.shards()});
    Pages<meta::AuditDentries> pages(run.router, ShardId{shard});
    while (co_await pages.next())
      for (meta::AuditDentriesReply::Row& row : pages.page.rows) {
        if (!inodes.contains(row.dentry.inode)) continue;
        ways.up.emplace(row.dentry.inode, Ways::Step{row.directory, std::move(row.dentry.name)});
        places.insert(row.directory);
      }
  }
  for (const InodeId place : places) {
    const meta::AuditInodes ask{InodeId{place.value - 1}, 1};
    const meta::AuditInodesReply page = co_await run.router.call(place.shard(), ask);
    const bool exists = !page.rows.empty() && page.rows.front().inode.id == place;
    out.insert(ways.whole[place] = exists ? meta::directory_of(page.rows.front().inode) : place);
  }
  co_return out;
}

// One scan for each level, because all directories together may not fit in memory.
Task<Result<Ways>> find_ways(FsckRun& run, std::set<InodeId> level) {
  Ways out;
  const meta::ListVolumesReply volumes = co_await run.router.call(ShardId{0}, meta::ListVolumes());
  for (const meta::Volume& volume : volumes.volumes) out.roots[volume.root] = volume.name;
  while (!level.empty()) {
    level = co_await find_parents(run, out, level);
    std::erase_if(level, [&](InodeId id) { return out.roots.contains(id) || out.up.contains(id); });
  }
  co_return out;
}

// "volume/directory/file".
std::string path_of(const Ways& ways, Ways::Step step) {
  std::string path;
  for (std::set<InodeId> passed; passed.insert(step.directory).second;) {
    path = "/" + step.name + path;
    const auto part = ways.whole.find(step.directory);
    const InodeId directory = part == ways.whole.end() ? step.directory : part->second;
    if (const auto root = ways.roots.find(directory); root != ways.roots.end()) return root->second + path;
    const auto next = ways.up.find(directory);
    if (next == ways.up.end()) break;
    step = next->second;
  }
  return "..." + path;
}

}  // namespace

Task<Result<bool>> is_unreadable(FsckRun& run, SegmentRecord record, u32 offset, u32 length) {
  SegmentReader reader(run.env, run.nodes);
  const SegmentRange range{offset, length};
  const Result<Buffer> read = co_await reader.read(std::make_shared<SegmentRecord>(record), range).result();
  if (read || is_retryable(read.error().code) || read.error().code == Errc::stale) co_return false;
  FindSegments ask;
  ask.segments.push_back(record.id);
  const SegmentsReply now = co_await run.router.call(shard_of(record.id), std::move(ask));
  co_return now.records.size() == 1 &&
      now.records[0].state == record.state&& now.records[0].generation == record.generation;
}

Task<Result<std::vector<std::string>>> find_paths(FsckRun* run, std::set<InodeId> files) {
  std::vector<std::string> paths;
  if (files.empty()) co_return paths;
  const Ways ways = co_await find_ways(*run, files);
  for (const auto& [inode, step] : ways.up)
    if (files.contains(inode)) paths.push_back(path_of(ways, step));
  co_return paths;
}

Task<Result<void>> check_lost_files(FsckRun& run) {
  if (run.lost.empty() && run.damaged.empty() && run.lost_chunks.empty() && run.absent_chunks.empty())
    co_return Result<void>();
  const Chunks lost = co_await find_lost_chunks(run);
  if (lost.empty() && run.absent_chunks.empty()) co_return Result<void>();
  std::string first = "run `claudefs fsck --repair`, then ";
  if (run.options.repair) {
    const Result<void> marked = co_await mark_chunks_lost(run, lost).result();
    if (!marked && marked.error().code != Errc::unsupported) co_return marked;
    first = marked ? "" : "finish the cluster's upgrade, " + first;
  }
  const DamagedFiles files = co_await find_files(run, lost);
  co_await report_snapshots(run, files);
  const Ways ways = co_await find_ways(run, files.live);
  for (const InodeId file : files.live) {
    const u64 bytes = co_await count_lost_bytes(run, lost, file);
    if (bytes == 0) continue;
    const auto tell = [&run, &first, file, bytes](const std::string& path) {
      run.found("lost_content",
                fmt::format("{} has lost {} bytes of its content: {}restore it from elsewhere (inode {})",
                            path, bytes, first, file.value));
    };
    const auto [first, last] = ways.up.equal_range(file);
    if (first == last) tell("a file without a name");
    for (auto name = first; name != last; ++name) tell(path_of(ways, name->second));
  }
  co_return Result<void>();
}

}  // namespace claudefs::data
