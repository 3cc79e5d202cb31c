// Upper bounds on when a file was used or got its path. They may be too late, but never too early.
#pragma once

#include "meta/context.h"

namespace claudefs::meta {

// Call it when the shard reaches kRenamedAtLevel.
void note_renames_stamped(ApplyContext& context);

// Both return seconds since 1970.
i64 used_by(const Inode& file);
i64 renamed_by(const ReadContext& state, const Inode& directory);

}  // namespace claudefs::meta
