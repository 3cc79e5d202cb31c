// The content of files: extents, the references they hold on chunks, and what is inline.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "meta/detail/region_queue.h"
#include "meta/operations.h"
#include "meta/shard_machine.h"

namespace claudefs::meta {

inline constexpr u64 kExtentMax = 16u << 20;  // bytes that one extent may cover

// So that a GetExtentsReply fits into a frame.
inline constexpr u32 kExtentsPerReply = 8192;
inline constexpr std::size_t kExtentBytesPerReply = 4 << 20;  // of inline data and records

// Visits the extents that end behind `from`, ascending, while `visit` returns true. None ends behind `size`.
// `visit` also gets the bytes of the extent's row.
void scan_extents(const ReadContext& context, const Inode& inode, u64 from, u64 size,
                  const std::function<bool(Extent, std::size_t)>& visit);

// Changes the extents of one inode within one command, then settles what follows from it.
class ContentEdit {
 public:
  ContentEdit(ApplyContext& context, Inode& inode) : context_(context), inode_(inode) {}
  // Makes [begin, end) a hole. If that splits an extent, its chunk gets one more reference.
  void cut(u64 begin, u64 end);
  // Nothing may overlap the extent.
  void add(const Extent& extent);
  // Replaces existing extents by others that cover the same ranges. The inode does not change. `optional_at`
  // is as in RepackRegions. Returns false, and changes nothing, if a backup may hold the old chunks since.
  [[nodiscard]] bool repack(const std::vector<Extent>& before, const std::vector<Extent>& after,
                            Hlc optional_at);
  // finish() queues no region for the changes so far.
  void skip_repacking() {
    parts_put_.clear();
    parts_dropped_.clear();
  }
  // Leaves all extents to the purge and begins a new generation.
  void discard_all();
  // Emits the reference deltas, updates the usage, and queues the regions that have new inline data or in
  // which chunks may be mostly dead now. `touched` renews the time of a listed file's last write.
  void finish(bool touched);

 private:
  void put(const Extent& extent);
  void drop(const Extent& extent);
  void queue_partial_chunks();
  void list_file(bool touched);

  ApplyContext& context_;
  Inode& inode_;
  std::map<codec::ChunkHash, ChunkDeltas::Delta> deltas_;
  // Of extents that have only a part of their chunk: those that this edit leaves, by offset, and those of
  // earlier edits that it has dropped.
  std::map<u64, Extent> parts_put_;
  std::vector<Extent> parts_dropped_;
  std::vector<codec::ChunkHash> required_;  // new chunks with bytes that backups must keep
  std::map<u64, InlineChange> inline_regions_;
  i64 inline_extents_ = 0;
  i64 inline_bytes_ = 0;
  u64 added_until_ = 0;  // the inode's size does not count these extents yet
  bool discarded_ = false;
};

// The row that queues the inline data of a small file. The rows of a large one go when their turn comes.
std::string first_inline_row(const ReadContext& context, const Inode& file);

// Sends the deltas that are not 0 to the chunks' shards, in one message each. `volume` has the content.
// New references require their chunks in the object store if it has tier=cache, or with `is_required`.
void emit_deltas(ApplyContext& context, const std::map<codec::ChunkHash, ChunkDeltas::Delta>& deltas,
                 VolumeId volume = {}, bool is_required = false);
void add_reference(std::map<codec::ChunkHash, ChunkDeltas::Delta>& deltas, const ChunkRef& chunk,
                   i64 references);

// Errors: invalid_argument, file_too_big.
Result<void> check_extent(const Extent& extent);
// The ranges that ascending extents cover, with adjacent ones merged. Errors: invalid_argument, file_too_big.
Result<std::vector<std::pair<u64, u64>>> ranges_covered_by(const std::vector<Extent>& extents);

}  // namespace claudefs::meta
