// SPDX-License-Identifier: GPL-3.0-or-later
// Read leases, for opens whose share mode keeps all other writers out. docs/architecture/smb.md#leases
#pragma once

#include "includes.h"
#include "smbd/smbd.h"

NTSTATUS create_with_read_lease(vfs_handle_struct* handle, struct smb_request* request,
                                files_struct* directory, struct smb_filename* name, uint32_t access,
                                uint32_t shared, uint32_t disposition, uint32_t options, uint32_t attributes,
                                uint32_t oplock, const struct smb2_lease* lease, uint64_t allocation,
                                uint32_t private_flags, struct security_descriptor* descriptor,
                                struct ea_list* eas, files_struct** file, int* info,
                                const struct smb2_create_blobs* blobs_in,
                                struct smb2_create_blobs* blobs_out);
