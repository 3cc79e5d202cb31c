// The table of contents of a slot of the disk cache. Format: docs/formats/disk-cache.md.
#pragma once

#include <vector>

#include "base/buffer.h"
#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"

namespace claudefs::data {

// How a slot is divided.
struct SlotShape {
  u32 bytes = 64_MiB;  // a power of two, from 1 MiB
  u32 table_bytes() const { return bytes / 256; }
  u32 chunk_bytes() const { return bytes - table_bytes(); }
  u32 entries_max() const { return table_bytes() / 64 * 3; }  // an entry takes 17 bytes at most
};

struct SlotEntry {
  u64 name = 0;  // ChunkHash::prefix()
  u32 offset = 0;
  u32 length = 0;
  static auto fields(auto& self) { return field_list(self.name, self.offset, self.length); }
  bool operator==(const SlotEntry&) const = default;
};

struct SlotTable {
  u32 slot = 0;
  u64 sequence = 0;
  std::vector<SlotEntry> entries;
  static auto fields(auto& self) { return field_list(self.slot, self.sequence, self.entries); }
  bool operator==(const SlotTable&) const = default;
};

// Returns whole blocks of 4096 bytes in aligned memory, at most `table_bytes`.
Buffer encode_slot_table(const SlotTable& table);
// How long the table is whose first bytes these are, or 0 if they are none. Only parse_slot_table() checks
// it.
u64 slot_table_length(ByteSpan begin);
// Errors: corrupt (also if an entry lies beyond the chunks of such a slot), wrong_version.
Result<SlotTable> parse_slot_table(const SlotShape& shape, ByteSpan bytes);

}  // namespace claudefs::data
