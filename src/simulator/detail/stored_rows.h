// What the table of a metadata shard says of the object store, and whether it is there. This reads rows and
// objects as docs/formats/ describes them, without the code that wrote them.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "data/census.h"
#include "simulator/object_store.h"

namespace claudefs::simulator {

struct BlobRow {
  u64 id = 0;
  meta::Hlc begun{};
  bool settled = false;
  u32 segments = 0;  // that are left in it
  u64 length = 0;
  static auto fields(auto& self) {
    return field_list(self.id, self.begun, self.settled, self.segments, self.length);
  }
};
struct StoredRow {
  u64 blob = 0;
  u32 offset = 0;
  u32 length = 0;
  static auto fields(auto& self) { return field_list(self.blob, self.offset, self.length); }
};
struct KeptRow {
  meta::Hlc until{};
  static auto fields(auto& self) { return field_list(self.until); }
};
struct StoredRows {
  std::map<u64, BlobRow> blobs;
  std::map<SegmentId, StoredRow> segments;
  std::map<SegmentId, meta::Hlc> kept;  // on flash, until then
};
StoredRows stored_rows(const meta::ReadContext& shard);
// Volumes may keep content out of the store; it is lost with the servers.
bool is_kept_back(const meta::ReadContext& shard, const data::SegmentRecord& segment);
std::string object_name(std::string_view cluster, u64 blob);  // `cluster`: the bytes of its id

// Returns what is wrong with what a shard has in the store, if anything.
std::optional<std::string> flaw_of_stored(const meta::ReadContext& shard, const SimulatedStore& store,
                                          std::string_view cluster);

}  // namespace claudefs::simulator
