// How long the chunk index and the segment table promise to keep what a commit is about to refer to.
#pragma once

#include "meta/hlc.h"
#include "meta/levels.h"

namespace claudefs::data {

using meta::hlc_of;
inline meta::Hlc later(meta::Hlc at, runtime::Duration by) {
  return meta::hlc_after(at,
                         static_cast<u64>(std::chrono::duration_cast<std::chrono::milliseconds>(by).count()));
}
inline meta::Hlc earlier(meta::Hlc at, runtime::Duration by) {
  return meta::hlc_before(at, static_cast<u64>(by / std::chrono::milliseconds(1)));
}

// How long promises hold. A commit carries the end of the shortest promise that it relies on.
inline constexpr runtime::Duration kPinTime = std::chrono::minutes(10);  // a pinned chunk stays
inline constexpr runtime::Duration kPinUse = std::chrono::minutes(5);    // commits may rely on a pin
// The same for PinChunksBriefly. A blocked write waits for a pin of this length.
inline constexpr runtime::Duration kBriefPinTime = std::chrono::seconds(30);
inline constexpr runtime::Duration kBriefPinUse = std::chrono::seconds(25);
// After the grant of their segment, commits may rely on new chunks for so long.
inline constexpr runtime::Duration kGrantUse = std::chrono::minutes(3);
// A granted segment that was never sealed is given up after this time.
inline constexpr runtime::Duration kGrantAbandoned = std::chrono::minutes(10);
// These times are for readers that got a file's extents a moment ago. Later readers ask for the extents anew.
inline constexpr runtime::Duration kChunkGrace = std::chrono::seconds(5);    // a chunk at zero references
inline constexpr runtime::Duration kSegmentGrace = std::chrono::seconds(2);  // a segment at zero live bytes
// Garbage of this age need not precede the safe point, which stands still while a shard is unavailable. Only
// the pins and grants that protect it must.
inline constexpr runtime::Duration kOutageGrace = std::chrono::minutes(1);

}  // namespace claudefs::data
