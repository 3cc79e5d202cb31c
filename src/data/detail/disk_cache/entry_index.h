// What the disk cache has, in memory: 16 bytes for each chunk, and 5 to 11 more to find it by its name.
//
// The entries of a slot lie behind each other, in the order of their offsets. Hash tables of 4-byte numbers
// lead to them. There are 64 such tables, so that the reactor never waits for a large one to grow.
#pragma once

#include <array>
#include <optional>
#include <vector>

#include "data/detail/disk_cache/slot_table.h"

namespace claudefs::data {

class EntryIndex {
 public:
  struct Entry {
    u64 name = 0;
    u32 offset = 0;       // in its slot
    u32 length : 31 = 0;  // 0: forgotten
    u32 was_read : 1 = 0;
  };
  struct Place {
    u32 slot = 0;
    u32 number = 0;  // in the slot
  };
  static constexpr u32 kSlotsMax = (1u << 18) - 1;

  explicit EntryIndex(u32 slots) : slots_(slots) {}
  // Where the search begins in a table of `cells`, a power of two. The low 16 bits alone would not do: in a
  // homed name they select a shard, and take few values.
  static std::size_t start_cell(u64 name, std::size_t cells) { return (name ^ name >> 16) & (cells - 1); }

  std::optional<Place> find(u64 name) const;
  Entry& at(Place place) { return slots_[place.slot][place.number]; }
  const std::vector<Entry>& slot(u32 number) const { return slots_[number]; }
  // Requires that the name is not there, and that the slot has fewer than SlotShape::entries_max().
  void add(u32 slot, SlotEntry entry);
  // Does nothing if the entry is forgotten already.
  void forget(Place place);
  // Forgets all entries of the slot, and their memory. Returns how many there were.
  u64 clear(u32 slot);
  void trim(u32 slot) { slots_[slot].shrink_to_fit(); }  // nothing more will be added
  u64 size() const { return size_; }
  u64 bytes() const { return bytes_; }  // of the stored forms

 private:
  using Id = u32;  // a Place in one number
  static constexpr Id kNone = ~Id{0};
  struct Cells {
    std::vector<Id>
        ids;  // a power of two; kNone where there is none. A name's place is at its home, or after
    u32 used = 0;
    std::size_t home(u64 name) const { return start_cell(name, ids.size()); }
    std::size_t after(std::size_t cell) const { return (cell + 1) & (ids.size() - 1); }
  };
  static Id id_of(Place place) { return place.slot << 14 | place.number; }
  static Place place_of(Id id) { return {id >> 14, id & ((1u << 14) - 1)}; }
  static std::size_t cells_of(u64 name) { return name >> 58; }
  u64 name_of(Id id) const { return slots_[id >> 14][id & ((1u << 14) - 1)].name; }
  void insert(Cells& cells, Id id);
  void grow(Cells& cells);
  void remove(Cells& cells, std::size_t hole);

  std::vector<std::vector<Entry>> slots_;
  std::array<Cells, 64> cells_;
  u64 size_ = 0, bytes_ = 0;
};

}  // namespace claudefs::data
