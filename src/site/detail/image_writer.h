// Copies changed rows of the other site's snapshot, and their content, into a recovery image.
#pragma once

#include "site/detail/receiver.h"
#include "site/recovery_points.h"

namespace claudefs::site {

class ImageWriter {
 public:
  ImageWriter(Replica& replica, const PairState& state, Transfers& transfers, VolumeId image,
              const ImageProgress& progress)
      : replica_(replica), state_(state), transfers_(transfers), image_(image), progress_(progress) {}

  // One page of the other site's shard. It can be repeated. Returns where the next begins.
  Task<Result<meta::RowCursor>> copy_page(ShardId shard, meta::RowCursor from);

 private:
  using Copies = std::map<InodeId, InodeId>;
  using Twins = std::map<ObjectId, meta::InodeState>;
  ShardId shard_of(InodeId original) const {
    return ShardId{static_cast<u16>(original.shard().value % replica_.shard_count)};
  }
  Task<Result<Copies>> map_inodes(std::set<InodeId> originals);
  Task<Result<void>> map_in(ShardId shard, std::vector<InodeId> originals, Copies* copies);
  Task<Result<void>> write(std::map<ShardId, meta::WriteImage> writes);
  Task<Result<void>> write_in(ShardId shard, meta::WriteImage op);
  Task<Result<Twins>> find_twins(const std::vector<meta::InodeRow>* rows);
  Task<Result<void>> copy_inodes(std::vector<meta::InodeRow> rows);
  Task<Result<void>> copy_entries(std::vector<meta::DentryRow> rows);
  Task<Result<void>> copy_content(const meta::InodeRow* row, InodeId copy, InodeId twin);
  Task<Result<void>> copy_window(const meta::InodeRow* row, InodeId copy, InodeId twin, u64 offset);

  static constexpr std::size_t kConcurrentFiles = 64;
  Replica& replica_;
  const PairState& state_;
  Transfers& transfers_;
  const VolumeId image_;
  const ImageProgress& progress_;
  runtime::Semaphore files_{replica_.env.executor(), kConcurrentFiles};
};

}  // namespace claudefs::site
