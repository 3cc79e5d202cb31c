// Allocates the blocks of a RecordStore. A slab has blocks of one size, and a table in the memory says which,
// so a successor can find all records. Any thread may allocate and free.
#pragma once

#include <deque>
#include <optional>

#include "client/record_store.h"

namespace claudefs::client {

class SlabHeap {
 public:
  static constexpr std::size_t kHeaderBytes = 4096;                  // left to the owner
  static constexpr std::size_t kSlabBytes = (1 << 20) + (64 << 10);  // a request of the kernel fits
  enum class Use : u8 { data, record };

  explicit SlabHeap(RecordMemory memory);

  // Null if the memory is full. A record's block begins with eight zeros, and must do so again when freed.
  std::byte* allocate(std::size_t size, Use use);
  void free(std::byte* block);
  bool contains(ByteSpan bytes) const;
  void trim();
  void freeze();  // free() has no effect from now on
  u64 used_bytes() const { return resident_slabs_ * kSlabBytes; }

  // For memory that a dead process has left: keep() the blocks that are in use, then call end_load().
  bool is_new() const { return slabs_.empty(); }
  std::vector<MutableByteSpan> record_blocks() const;
  std::byte* data_block_around(u64 offset, u64 size) const;  // null: these bytes are not within one
  void keep(const std::byte* block);
  void end_load();

 private:
  struct Entry {  // in the memory
    u16 pool;     // 0: unused
    u16 blocks;   // so many have ever been allocated
  };
  struct Slab {
    u16 pool = 0, blocks = 0, used = 0;
    bool is_populated = false;
    std::optional<u32> position;  // in its pool, if it has a free block
    u64 idle_since = 0;
    std::vector<u16> free;
  };
  static std::size_t block_bytes(u16 pool);
  std::byte* start_of(u32 slab) const { return slabs_begin_ + slab * kSlabBytes; }
  std::optional<u32> take_slab(u16 pool);
  void open(u32 slab);
  void close(u32 slab);

  const RecordMemory memory_;
  u32* slab_count_;  // in the memory, as is the table
  Entry* table_;
  std::byte* slabs_begin_;
  u32 max_slabs_;

  runtime::ThreadLock lock_;
  std::vector<Slab> slabs_;
  std::vector<std::vector<u32>> pools_;  // their slabs with a free block
  std::deque<u32> idle_;                 // the longest idle first
  std::vector<u32> released_;
  std::atomic<u64> resident_slabs_ = 0;
  u64 trims_ = 0;
  bool is_frozen_ = false;
  std::vector<std::vector<bool>> kept_;  // until end_load()
};

}  // namespace claudefs::client
