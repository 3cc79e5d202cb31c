// The entries of a raw device's tables: those of indexed strips, and a few that are kept in memory.
#pragma once

#include <map>
#include <set>

#include "store/detail/strip_index.h"

namespace claudefs::store::detail {

using Pages = std::set<u32>;  // by number: units / kUnitsPerPage

class DeviceMap {
 public:
  DeviceMap(StripIndex& index, const DeviceId& device) : index_(index), device_(device) {}

  // Corrects the index by the entries of one group, which are sorted by unit. Call it for the groups in
  // ascending order. Returns the free units. From then on, the group's pages may be written.
  std::vector<Run> check_group(Run group, const std::vector<Piece>& entries, bool is_last);
  // After the last group: decides on the entries that are incomplete or contradict others. The higher
  // sequence wins. Returns the units that are free once the pages that it adds to `dirty` are written.
  std::vector<Run> resolve(Pages& dirty);

  // A new strip appears in pages first, and in the index when those are durable.
  void stage(const Strip& strip);
  void unstage(const Strip& strip);
  std::optional<Strip> commit(const Strip& strip);  // returns the strip that it replaces

  Buffer page(u32 number) const;

 private:
  std::vector<Piece> overlapping(Run run) const;
  bool admit(const std::vector<Piece>& pieces, std::vector<Piece>& discarded);

  StripIndex& index_;
  DeviceId device_;
  // Entries that the index lacks, by their first unit.
  std::map<u32, Piece> staged_, unresolved_;
};

// Adds the pages that have the entries of these pieces.
void mark(const std::vector<Piece>& pieces, Pages& pages);

}  // namespace claudefs::store::detail
