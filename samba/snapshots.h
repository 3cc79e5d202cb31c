// SPDX-License-Identifier: GPL-3.0-or-later
// Previous Versions. SMB names a snapshot by its time (`twrp`), and ClaudeFS by .snapshots/NAME.
#pragma once

#include "includes.h"
#include "smbd/smbd.h"
#include "system/filesys.h"

struct resolved {
  struct smb_filename name;
  char path[PATH_MAX];  // `name` may point here
};

bool snapshots_init(vfs_handle_struct* handle);
// Puts the snapshot's directory into the path, if needed. `directory` may be NULL. Sets errno on failure.
bool resolve_version(vfs_handle_struct* handle, const files_struct* directory,
                     const struct smb_filename* name, struct resolved* out);
int list_versions(vfs_handle_struct* handle, files_struct* file, struct shadow_copy_data* out, bool labels);
