// A simulated file without its name: what readers see, what is durable on the disk, and the writes in
// between.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include <functional>

#include "sim/detail/sparse_bytes.h"
#include "sim/faults.h"
#include "sim/random_stream.h"

namespace claudefs::sim {

class SimInode {
 public:
  const SparseBytes& content() const { return current_; }
  const SparseBytes& durable() const { return durable_; }
  // `order` grows over all changes of a disk. The pieces of one write have the same.
  void write(u64 order, u64 offset, Buffer bytes);
  void resize(u64 order, u64 size);
  void punch_hole(u64 order, u64 offset, u64 length);
  // Only punched holes save space. A crash does not undo their accounting.
  void fill_holes(u64 offset, u64 length);
  u64 allocated_in(u64 offset, u64 length) const;
  u64 allocated() const { return allocated_in(0, current_.size()); }
  // Damage at rest: also flips the bit in the durable content.
  void flip(u64 offset, unsigned bit);
  // The order of the latest change. A flush makes everything up to it durable.
  u64 latest() const { return latest_; }
  void flush(u64 up_to);
  // For each write that should have become durable: it reached the disk, wholly or in part, or it never will.
  // Readers still see all of it until a crash or drop_cache().
  void fail_flush(u64 up_to, RandomStream& stream);
  void drop_cache();
  void crash(const FaultOptions& faults, RandomStream& stream);

  // For images of the disk (sim/disk_image.h). Returns a copy that never changes; it is the same one until
  // this file changes.
  std::shared_ptr<const SimInode> frozen() const;
  void list_unflushed(std::vector<u64>& orders) const;
  // `fate` says what becomes of each change: 0: none of it is durable; 1: all; more: random atoms of it.
  using FateOf = std::function<u64(u64 order)>;
  SimInode after_power_loss(const FateOf& fate) const;
  bool is_durable() const { return pending_.empty(); }
  u64 identity() const { return made_of_; }

 private:
  struct Change {
    u64 order;
    bool is_resize;
    u64 offset;  // or the size
    Buffer bytes;
    u64 hole = 0;  // its length, if this punches one
  };
  static void apply(SparseBytes& to, const Change& change);
  using AtomFate = std::function<bool(u64 atom)>;  // by its number in the file
  static void apply_torn(SparseBytes& to, const Change& change, const AtomFate& kept);
  void make_durable(const Change& change);

  SparseBytes current_;
  SparseBytes durable_;
  std::vector<Change> pending_;
  std::map<u64, u64> holes_;  // end by offset; disjoint
  u64 latest_ = 0;
  u64 made_of_ = 0;  // a sum over the durable changes
  mutable std::shared_ptr<const SimInode> frozen_;
};

}  // namespace claudefs::sim
