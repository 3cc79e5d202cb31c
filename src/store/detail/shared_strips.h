// What the owner of one disk's strips shares with the readers on other reactors.
//
// These pin nothing. A reader takes the key's version, then the index row and the bytes, and accepts them if
// the version is still the same. The owner raises it after it has changed the row, and before the space can
// be reused.
#pragma once

#include <array>
#include <atomic>
#include <map>

#include "runtime/published.h"
#include "runtime/shared_file.h"
#include "store/shard_store.h"

namespace claudefs::store {

class SharedStrips {
 public:
  struct Files {
    std::string directory;  // of strip files
    u32 units_per_file = ~u32{0};
    u64 (*offset_of_unit)(u32) = nullptr;  // within a file
    std::map<u32, runtime::SharedFilePtr> by_number;
  };

  SharedStrips(Kv& index, const DeviceId& id) : kv(index), device(id) {}

  Kv& kv;  // the owner's view

  // For any reactor.
  const DeviceId device;
  runtime::Published<Files> files_reader() const { return files_.reader(); }
  bool is_readable() const { return state_ == State::readable; }
  bool is_summarized() const { return is_summarized_; }  // see StripIndex::Totals
  u32 version(const ShardKey& key) const { return versions_[slot_of(key)]; }
  void close() { state_ = State::closed; }  // for good

  // For the owner.
  void change_files(const std::function<void(Files&)>& change) {
    Files next = *files_.get();
    change(next);
    files_.publish(std::move(next));
  }
  void outdate(const ShardKey& key) { ++versions_[slot_of(key)]; }
  void open() {  // once the index is checked
    State expected = State::checking;
    state_.compare_exchange_strong(expected, State::readable);
  }
  void mark_summarized() { is_summarized_ = true; }

 private:
  enum class State : u8 { checking, readable, closed };
  static constexpr unsigned kSlotBits = 14;
  static std::size_t slot_of(const ShardKey& key) {
    return (key.segment.value ^ u64{key.index} << 32) * 0x9e3779b97f4a7c15 >> (64 - kSlotBits);
  }

  std::atomic<State> state_ = State::checking;
  std::atomic<bool> is_summarized_ = false;
  std::array<std::atomic<u32>, 1U << kSlotBits> versions_{};
  runtime::Published<Files> files_;
};

}  // namespace claudefs::store
