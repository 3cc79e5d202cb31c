// The arena files of a data directory, as one device that grows: docs/formats/arena.md. Offsets are those of
// a raw device, and no request may span two groups.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "runtime/direct_file.h"
#include "runtime/env.h"
#include "store/detail/free_units.h"
#include "store/detail/shared_strips.h"

namespace claudefs::store::detail {

inline constexpr u32 kGroupsPerArena = 32;
inline constexpr u32 kUnitsPerArena = kGroupsPerArena * kUnitsPerGroup;

// Only one of prepare(), grow(), lost_units() and restore_sizes() may run at a time.
class ArenaFiles final : public runtime::File, public runtime::DirectFile {
 public:
  ArenaFiles(runtime::Env& env, std::string directory, std::shared_ptr<SharedStrips> readers)
      : env_(env), directory_(std::move(directory)), readers_(std::move(readers)) {}

  // Opens the existing files and makes them durable.
  runtime::Task<Result<void>> open();
  // Call this before each allocation. Errors: unsupported (the file system does not suit arenas), no_space.
  runtime::Task<Result<void>> prepare();
  // Preallocates new units in one group: `least` or more, unless the group ends first. Errors: no_space,
  // unsupported (all unit numbers are in use).
  runtime::Task<Result<Run>> grow(u32 least);

  bool empty() const { return arenas_.empty(); }
  u32 end_of_units() const;          // of the last file
  u32 end_of_units(u32 unit) const;  // of the file that this unit belongs in
  std::pair<std::string, u64> locate(u32 unit) const;
  u64 flushes() const { return flushes_; }

  // Errors: not_found (the units' file was deleted), corrupt (truncated). is_damaged() is then true.
  runtime::Task<Result<void>> probe(Run run);
  runtime::Task<void> probe_all();
  bool is_damaged() const;
  // Creates deleted files again, and returns the units whose content is gone.
  runtime::Task<Result<std::vector<Run>>> lost_units();
  runtime::Task<Result<void>> restore_sizes();  // of those files, once no entry mentions the lost units

  // Errors: not_found if the file was truncated.
  runtime::Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override;
  runtime::Task<Result<void>> write_at(u64 offset, std::vector<Buffer> pieces) override;
  runtime::Task<Result<void>> flush() override;  // of the files that were written
  runtime::Task<Result<void>> discard(u64 offset, u64 length) override;
  // Gives a full file system the few blocks that it may need to free others.
  runtime::Task<void> release_ballast();

 private:
  struct Arena {
    std::shared_ptr<runtime::File> file;  // requests keep it open if it is replaced
    u32 units = 0;
    bool is_dirty = false;
    bool is_deleted = false;
    std::optional<u32> intact_units;  // if it was truncated or deleted
    bool is_restoring = false;        // lost_units() has reported that
  };
  std::string path_of(u32 number) const;
  void set_file(u32 number, std::shared_ptr<runtime::File> file);
  runtime::Task<Result<std::shared_ptr<runtime::File>>> open_file(u32 number, runtime::OpenMode mode);
  runtime::Task<Result<std::shared_ptr<runtime::File>>> create_file(u32 number, runtime::OpenMode mode);
  runtime::Task<Result<void>> test_file_system();
  runtime::Task<Result<void>> check_size(Arena& arena);

  // A store does not use these.
  static runtime::Task<Result<void>> unsupported() {
    co_return fail(Errc::unsupported, "not for arena files");
  }
  runtime::Task<Result<void>> flush_and_drop_cache() override { return unsupported(); }
  runtime::Task<Result<void>> allocate(u64) override { return unsupported(); }
  runtime::Task<Result<void>> truncate(u64) override { return unsupported(); }
  runtime::Task<Result<void>> go_direct() override { return unsupported(); }
  runtime::Task<Result<u64>> size() override { co_return place_of_unit(end_of_units()); }

  runtime::Env& env_;
  std::string directory_;
  const std::shared_ptr<SharedStrips> readers_;
  std::map<u32, Arena> arenas_;  // by number; none is ever erased
  bool is_suitable_ = true;
  bool has_ballast_ = false;
  u64 flushes_ = 0;
};

}  // namespace claudefs::store::detail
