// Finds out beforehand whether a restore from a snapshot can be complete.
#pragma once

#include "client/snapshots.h"

namespace claudefs::client {

// `wanted` and `live` are what the snapshot and the volume have at `path`; either may have the type `none`.
// `payer` is the quota directory around `live`. Changes nothing. Errors: quota_exceeded, if the result would
// not fit; not_permitted, if something that must change is protected.
runtime::Task<Result<void>> check_restorable(const SnapshotAdmin* admin, std::string path, Inode wanted,
                                             Inode live, InodeId payer);
// not_permitted: the volume's tenant may take no further snapshot.
runtime::Task<Result<void>> check_snapshot_space(const SnapshotAdmin* admin);

// An entry of a live directory or of one in a snapshot. The type is `none` if there is none.
runtime::Task<Result<Inode>> find_child(FileSystem* files, Inode directory, std::string name);

}  // namespace claudefs::client
