// Paths for the quotas of directories.
#pragma once

#include "manage/context.h"

namespace claudefs::manage {

// Adds `path`, from the volume's root, to each row of the kind "directory". It is empty if the directory is
// gone. This lists their ancestors, in one session per volume.
runtime::Task<Result<void>> add_quota_paths(Context* context, Json* rows);

}  // namespace claudefs::manage
