// Keeps the tables of a raw device. It writes a shard's entries when the shard's bytes are durable. It reuses
// units when no entry on the device mentions them any more. One task writes the tables; requests that come
// while it writes share the next turn. ArenaKeeper does the same in a directory.
#pragma once

#include <memory>

#include "runtime/block_device.h"
#include "runtime/direct_file.h"
#include "runtime/env.h"
#include "runtime/sync.h"
#include "store/detail/blocks.h"
#include "store/detail/device_map.h"

namespace claudefs::store::detail {

// Every frame that uses this holds a reference, because it may be destroyed after the store.
class DeviceKeeper {
 public:
  DeviceKeeper(runtime::Env& env, std::string path, std::unique_ptr<runtime::File> file,
               const DeviceId& device, StripIndex& index)
      : env_(env),
        path_(std::move(path)),
        device_(device),
        file_(std::move(file)),
        index_(index),
        map_(index, device),
        changed_(env.executor()),
        room_(env.executor()) {}
  virtual ~DeviceKeeper() = default;

  // Errors: those of the disk; no_space (the device is too small).
  virtual runtime::Task<Result<void>> open();
  // Reads the tables and corrects the index. Meanwhile new strips go to the groups that it has read.
  runtime::Task<Result<void>> check();
  double checked_share() const { return static_cast<double>(checked_units_) / units_; }
  runtime::File& file() { return *file_; }
  u32 units() const { return units_; }
  const std::string& path() const { return path_; }
  // The file and offset of a unit, for messages.
  virtual std::pair<std::string, u64> locate(u32 unit) const { return {path_, place_of_unit(unit)}; }

  // Waits if units are just being freed. Errors: no_space; the error after which nothing is written any more.
  virtual runtime::Task<Result<std::vector<Run>>> take(u32 count);
  void release_units(const std::vector<Run>& runs);  // only units that no entry mentions
  // Changes when bytes that are written, but not committed, may have been lost.
  u64 epoch() const { return epoch_; }
  runtime::Task<Result<void>> write_units(u32 first, std::vector<Buffer> blocks, runtime::Lifetime lifetime);
  // Call this when the shard's bytes are written. When it ends, the shard exists durably. `epoch`: from
  // before the write.
  runtime::Task<Result<void>> keep(ShardInfo info, std::vector<Run> runs, u64 epoch);
  void remove(const Strip& strip);  // that has left the index
  // Errors: corrupt (an entry of the shard was damaged, and has been written again).
  runtime::Task<Result<void>> verify(ShardKey key);
  virtual runtime::Task<Result<void>> probe(ShardKey) {
    co_return Result<void>();
  }  // there is no file to lose

  // A flush waits briefly for the shards between these calls, so that they share it.
  void begin_writing() { ++writes_begun_; }
  void end_writing() {
    ++writes_ended_;
    changed_.notify_all();
  }
  // While a shard has readers, its units are not reused.
  void begin_reading(u32 first) { ++readers_[first]; }
  void end_reading(u32 first) {
    if (--readers_[first] == 0) readers_.erase(first);
  }

  // Both of these run until stop().
  runtime::Task<void> write_tables();
  runtime::Task<void> discard();
  void stop();

 protected:
  // A removed shard whose units are not free yet.
  struct Leaving {
    u32 first = 0;
    std::vector<Run> runs;
    u64 turn = 0;  // the turn after which its entries are gone
  };
  // A shard between keep() and its commit.
  struct Pending {
    Strip strip;
    std::optional<Result<void>> outcome;
  };
  using Batch = std::vector<std::shared_ptr<Pending>>;
  static constexpr std::size_t kFreeRunsMax = 65'536;
  static constexpr u32 kRereadsMax = 1000;  // of damaged pages, per opening

  // Where the existing units of this unit's group end; it may be beyond the group.
  virtual u32 end_of_units(u32 /*unit*/) const { return units_; }
  virtual void found_free(const std::vector<Run>& runs) { put_back(runs); }  // by the check
  // For a table that has only invalid entries. On a raw device, formatting leaves such tables.
  virtual runtime::Task<Result<void>> check_owner(Run /*group*/, Buffer /*table*/) {
    co_return Result<void>();
  }
  virtual runtime::Task<Result<void>> take_turn();
  void refuse_pending(const Error& why);
  void put_back(const std::vector<Run>& runs);
  runtime::Task<Result<void>> flush();
  void mark_flushed(std::size_t count);
  bool has_work() const { return done_ < asked_ || !written_.empty() || !flushed_.empty(); }
  runtime::Task<Result<void>> check_tables();
  runtime::Task<Result<std::vector<Piece>>> read_table(Run group, Pages& lost);
  bool take_page(u32 page, ByteSpan bytes, std::vector<Piece>& out) const;
  runtime::Task<Result<void>> read_by_page(u32 page, MutableByteSpan into, Pages& lost);
  runtime::Task<Pages> find_wrong_pages(std::vector<Piece> pieces);
  runtime::Task<Result<void>> write_pages(Pages pages);
  runtime::Task<Result<void>> write_pages_atomically(Pages pages);
  runtime::Task<Result<void>> wait_for(u64 turn);
  void release();
  // Then every write is durable by itself. It can only change to false.
  bool has_atomic_writes() const { return block_ != nullptr && block_->limits().max_atomic_bytes != 0; }

  runtime::Env& env_;
  std::string path_;
  DeviceId device_;
  std::unique_ptr<runtime::File> file_;
  runtime::DirectFile* direct_ = nullptr;  // the same file
  runtime::BlockDevice* block_ = nullptr;  // likewise
  u32 units_ = 0;
  u64 sequence_ = 0;
  u32 unreadable_ = 0;  // number of pages that could not be read when the device was opened
  u32 rereads_left_ = kRereadsMax;
  u32 checked_units_ = 0;
  StripIndex& index_;
  DeviceMap map_;
  FreeUnits free_{kFreeRunsMax};
  std::map<u32, u32> readers_;  // by the shard's first unit

  runtime::Condition changed_;
  runtime::Condition room_;
  Batch written_, flushed_, staged_;  // their bytes are written; durable; their entries are being written
  u64 writes_begun_ = 0, writes_ended_ = 0;
  runtime::Duration flush_time_{};  // a moving average
  u64 epoch_ = 0;
  Error refusal_;                 // why the epoch last changed
  std::optional<Error> stalled_;  // while the tables cannot be written for lack of space
  Pages dirty_;
  u64 asked_ = 0, done_ = 0;  // numbers of turns
  std::vector<Leaving> leaving_;
  runtime::Instant tidy_at_{};  // when to remove their entries; valid while there are any
  std::vector<Run> unused_;     // free here, but not discarded on the device yet
  bool discarding_ = false;
  bool stopping_ = false;
  std::optional<Error> broken_;
};

}  // namespace claudefs::store::detail
