// The strips of a zoned device, as a log: docs/formats/zones.md. One task does all appends, cleaning and
// resets, so they cannot race with each other. Recovery is in zone_recovery.cpp.
#pragma once

#include <deque>
#include <set>

#include "runtime/block_device.h"
#include "runtime/sync.h"
#include "store/detail/zone_format.h"

namespace claudefs::store::detail {

constexpr u64 zoned_offset(u32 unit) { return u64{unit} * kUnitBytes; }

// Every frame that uses this holds a reference, because it may be destroyed after the store.
class ZoneLog {
 public:
  ZoneLog(runtime::Env& env, std::string path, std::unique_ptr<runtime::File> file, const DeviceId& id,
          StripIndex& index);

  runtime::Task<Result<void>> open();
  runtime::Task<Result<void>> recover();
  runtime::Task<void> run();  // after recover(), until stop()
  void stop();

  const std::string& path() const { return path_; }
  runtime::File& file() { return *file_; }
  const StripIndex& index() const { return index_; }
  double recovered_share() const {
    return static_cast<double>(recovery_steps_) / static_cast<double>(2 * zones_.size());
  }
  u64 capacity_bytes() const { return capacity_bytes_; }
  // While this number stays the same, the strip's bytes are in place, even if it was moved or removed.
  u64 resets_under(const Strip& strip) const;

  runtime::Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image);
  Result<void> remove(const ShardKey& key);

 private:
  // One is enough to clean. The second makes up for appends that crashes waste.
  static constexpr std::size_t kReservedZones = 2;

  struct Zone {
    u32 start = 0, end = 0;  // units, as are the next four
    u32 next = 0;            // the write pointer, rounded up
    u32 last_record = 0;
    u32 cleaned_to = 0;  // no indexed strip starts before it
    u32 live = 0;
    u32 torn_bytes = 0;  // by which the write pointer is short of `next`
    u64 first_sequence = 0, last_sequence = 0;
    u64 resets = 0;
    bool writable = true;
    bool was_open = false;  // neither empty nor finished at the start
  };
  struct Write {
    ShardInfo info;
    std::vector<Buffer> units;
    u64 moves = 0;  // the sequence number of the copy that cleaning replaces; 0: a new strip
    std::optional<Result<void>> result;
  };
  using Writes = std::deque<std::shared_ptr<Write>>;
  struct FoundRecord {
    u32 unit = 0;
    ZoneRecord record;
  };

  runtime::Task<Result<void>> read_or_zero(u32 unit, MutableByteSpan into);
  runtime::Task<Result<std::optional<FoundRecord>>> record_before(const Zone& zone, u32 end);
  runtime::Task<Result<void>> check_rows(Zone& zone);
  runtime::Task<Result<void>> replay(const Zone& zone, u64 after_sequence);
  runtime::Task<Result<void>> classify_zones();

  std::size_t zone_of(const Strip& strip) const;
  void count_live(const Strip& strip, int sign);
  void index_strip(const Strip& strip);
  bool fits(u32 units) const { return head_ != nullptr && head_->next + units < head_->end; }
  runtime::Task<Result<bool>> step();
  runtime::Task<Result<void>> write_batch(Writes& writes);
  runtime::Task<Result<std::vector<Strip>>> append_strips(Writes batch);
  runtime::Task<Result<void>> append_record(std::vector<Strip>& strips);
  runtime::Task<Result<void>> append_at(u64 offset, Buffer bytes);
  runtime::Task<Result<void>> close_head();
  runtime::Task<Result<bool>> clean(Zone& zone);
  std::vector<Strip> next_to_move(Zone& zone);
  runtime::Task<Result<Buffer>> read_to_move(Strip strip);
  runtime::Task<Result<void>> reset(std::size_t number);

  runtime::Env& env_;
  const std::string path_;
  const std::unique_ptr<runtime::File> file_;
  runtime::BlockDevice& device_;  // the same file
  const DeviceId id_;
  StripIndex& index_;

  std::vector<Zone> zones_;  // without those of the superblock
  Zone* head_ = nullptr;     // takes all appends
  std::deque<std::size_t> empty_;
  std::set<std::pair<u32, std::size_t>> closed_;  // live units and zone
  u32 max_append_units_ = 0, max_strip_units_ = 0;
  u32 max_live_units_ = 0;  // cleaning a zone with no more than these gains space
  u64 capacity_bytes_ = 0;
  u64 sequence_ = 0;
  u64 recovery_steps_ = 0;
  u32 unreadable_units_ = 0;

  Writes waiting_;
  runtime::Condition work_, written_;
  Result<void> state_;  // why it takes no writes
  bool stopping_ = false;
};

}  // namespace claudefs::store::detail
