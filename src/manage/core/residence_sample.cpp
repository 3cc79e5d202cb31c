#include "manage/core/residence_sample.h"

#include <algorithm>

#include <fmt/format.h>

#include "data/residence.h"
#include "search/query.h"

namespace claudefs::manage {
namespace {

constexpr u64 kMinSamplePoints = 256, kMaxSamplePoints = 8192, kBytesPerSamplePoint = 1_GiB;
constexpr runtime::Duration kSampleQueryTimeout = std::chrono::minutes(10);

struct SampledFile {
  InodeId inode{};
  u64 size = 0, points = 0;
};

// Each file gets a point for every `step` bytes, and for the rest one more with that probability.
runtime::Task<Result<std::vector<SampledFile>>> choose_sampled_files(admin::Cluster cluster, VolumeId volume,
                                                                     u64 step) {
  search::QueryRequest request{.volume = volume};
  request.query.sql = fmt::format(R"(
    FROM (SELECT inode, size, floor(allocated / links / {} + hash(inode, parent, name, {}) % 65536 / 65536)::BIGINT AS points
          FROM files WHERE type = 'file' AND size > 0 AND links > 0)
    WHERE points > 0)",
                                  step, cluster.env.random().next() >> 1);
  const runtime::Instant deadline = cluster.env.now() + kSampleQueryTimeout;
  std::vector<SampledFile> files;
  for (search::ResultPage page; !page.end; request.position = page.next) {
    if (cluster.env.now() > deadline) co_return fail(Errc::timed_out, "the volume's index is not ready");
    page = co_await search::fetch_page(cluster.rpc, cluster.router, request);
    for (const search::Row& row : co_await search::parse_rows(page)) {
      const auto number = [&row](std::size_t column) -> u64 {
        return std::strtoull(row.at(column).value_or("").c_str(), nullptr, 10);
      };
      files.push_back({InodeId{number(0)}, number(1), number(2)});
    }
  }
  co_return files;
}

}  // namespace

runtime::Task<Result<ResidenceSample>> sample_residence(admin::Cluster cluster, VolumeId volume, u64 bytes) {
  const u64 points = std::clamp(bytes / kBytesPerSamplePoint, kMinSamplePoints, kMaxSamplePoints);
  const u64 step = std::max<u64>(1, bytes / points);
  const std::vector<SampledFile> files = co_await choose_sampled_files(cluster, volume, step);
  u64 chosen = 0;
  for (const SampledFile& file : files) chosen += file.points;
  if (chosen > 4 * points) co_return fail(Errc::unavailable, "the volume's index is out of date");
  ResidenceSample sample;
  std::map<ResidenceSample::key_type, std::map<codec::ChunkHash, u64>> chunks;
  for (const SampledFile& file : files)
    for (u64 point = 0; point < file.points; ++point) {
      const u64 offset = cluster.env.random().between(0, file.size - 1);
      // In a hole, the next extent stands in.
      const meta::GetExtents next{file.inode, offset, file.size - offset, 1};
      auto found = co_await cluster.router.call(file.inode.shard(), next).result();
      if (found && found->extents.empty())
        found =
            co_await cluster.router.call(file.inode.shard(), meta::GetExtents{file.inode, 0, file.size, 1})
                .result();
      if (!found && found.error().code != Errc::stale) co_return fail(found.error());
      if (!found || found->extents.empty()) break;
      const ResidenceSample::key_type cell{found->inode.gid, found->inode.quota_directory};
      if (const auto* chunk = std::get_if<meta::ChunkRef>(&found->extents[0].content))
        chunks[cell][chunk->hash] += step;
      else
        sample[cell].flash += step;
    }
  for (auto& [cell, its] : chunks) {
    const data::Residence residence =
        co_await data::find_residence(cluster.env, cluster.router, std::move(its));
    sample[cell].flash += residence.on_flash;
    sample[cell].bucket += residence.only_stored;
  }
  co_return sample;
}

}  // namespace claudefs::manage
