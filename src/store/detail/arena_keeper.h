// Keeps the tables of arena files. Unlike a raw device they grow, their file system can be full, and they can
// be deleted or truncated: docs/formats/arena.md.
#pragma once

#include "store/detail/arena_files.h"
#include "store/detail/device_keeper.h"
#include "store/detail/shard_place.h"

namespace claudefs::store::detail {

class ArenaKeeper final : public DeviceKeeper {
 public:
  ArenaKeeper(runtime::Env& env, const std::string& directory, const DeviceId& device, StripIndex& index,
              LostStrip lost);

  runtime::Task<Result<void>> open() override;
  // Only after the check. Errors: no_space; unsupported (use a strip file).
  runtime::Task<Result<std::vector<Run>>> take(u32 count) override;
  runtime::Task<Result<void>> probe(ShardKey key) override;
  std::pair<std::string, u64> locate(u32 unit) const override { return files_.locate(unit); }
  // From a successful check until stop(): returns leaked space, and looks for deleted and truncated files.
  runtime::Task<void> maintain();
  bool has_files() const { return !files_.empty(); }
  DirectoryStats stats() const;

 private:
  u32 end_of_units(u32 unit) const override { return files_.end_of_units(unit); }
  void found_free(const std::vector<Run>& runs) override;
  runtime::Task<Result<void>> check_owner(Run group, Buffer table) override;
  runtime::Task<Result<void>> take_turn() override;
  runtime::Task<Result<void>> drop_lost_strips();
  runtime::Task<void> free_space_early();
  void ask_for_turn_if_damaged();

  ArenaFiles& files_;
  LostStrip lost_;
  runtime::Semaphore resizing_;
  Run preallocated_;             // not used yet, and not in `free_`
  u32 next_unit_ = 0;            // concurrent strips stay together, to share a file and so its flushes
  std::vector<Run> found_free_;  // a crash may have left their blocks allocated
  u64 losses_ = 0;
};

}  // namespace claudefs::store::detail
