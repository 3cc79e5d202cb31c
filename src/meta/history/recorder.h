// Copy-on-write for snapshots. It works on the rows that a command has changed, so no operation knows of it.
#pragma once

#include "meta/detail/overlay.h"
#include "meta/history/rows.h"

namespace claudefs::meta::history {

// Saves what snapshots need of the rows that changed since `mark`. Returns true if one is of a frozen volume.
// `committed` is the changes' stamp in change feeds, or 0 if the shard has none.
bool record_changes(ApplyContext& context, const Overlay& overlay, std::size_t mark, Hlc committed);
// Has the shard index the volume's names from now on, as its first snapshot would.
void track_volume(ApplyContext& context, VolumeId volume);
// True if the session may be changing a frozen volume.
bool is_frozen_for(const ReadContext& state, SessionId session);

}  // namespace claudefs::meta::history
