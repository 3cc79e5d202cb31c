// Which copies of the metadata stay in the object store, and how the others go.
#pragma once

#include "node/metadata_copy.h"

namespace claudefs::node {

// Takes out of `kept` what need not stay. These stay: the two newest, and of those that are younger than
// `keep` one every ten minutes of the last hour, one an hour of the last day, and one a day before that.
// So does the newest complete one, however old, and all numbers below `pinned_below`.
std::vector<KeptCopy> take_surplus(std::vector<KeptCopy>& kept, meta::Hlc now, runtime::Duration keep,
                                   u64 pinned_below = 0);
// Moves the surplus to `going`. All backups from before a restore stay for `keep` after it, because the
// operator may have chosen the wrong one.
void expire_backups(CopiesRecord& backups, meta::Hlc now, runtime::Duration keep);

// Deletes the objects that only this copy names. It shares objects with its nearest readable neighbours
// among `others`. May be called again if it fails.
runtime::Task<Result<void>> remove_copy(CopyStore objects, u64 number, std::vector<u64> others);
// Deletes what there is of a copy that was begun and has no description, except for `kept`.
runtime::Task<Result<void>> remove_unfinished_copy(CopyStore objects, u64 number, u16 shards,
                                                   std::set<CopyObject> kept = {});

const KeptCopy* newest_complete(const std::vector<KeptCopy>& kept);  // or nullptr

}  // namespace claudefs::node
