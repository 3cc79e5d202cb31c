// GetExtents with hints of where the extents' segments are: docs/data-path.md#large-files. An older server
// answers it as a plain one.
#pragma once

#include "meta/operations.h"

namespace claudefs::meta {

struct PlacedExtentsReply : GetExtentsReply {
  Buffer places;  // for data::ChunkIo::take_hints(); may be empty
  static auto fields(auto& self) {
    return join_fields(GetExtentsReply::fields(self), field_list(self.places));
  }
};

// Traces show the name of the type, which must remain "GetExtents".
namespace with_places {
struct GetExtents : meta::GetExtents {
  using Reply = PlacedExtentsReply;
  bool wants_places = false;
  static auto fields(auto& self) {
    return join_fields(meta::GetExtents::fields(self), field_list(self.wants_places));
  }
};
}  // namespace with_places

// A procedure of the data plane, which a leader calls on its own reactor. It returns `places`.
struct LocateSegments {
  static constexpr u16 kKind = 0x0560;
  std::vector<SegmentId> segments;
  static auto fields(auto& self) { return field_list(self.segments); }
};

}  // namespace claudefs::meta
