// SPDX-License-Identifier: GPL-3.0-or-later
#include "leases.h"

#include <sys/ioctl.h>

#include "access/fuse/smb_ioctl.h"
#include "lib/global_contexts.h"
#include "librpc/gen_ndr/open_files.h"
#include "messages.h"
#include "system/filesys.h"

enum { REVALIDATE_SECONDS = 2 };

// An open by the SMB client, as opposed to Samba's internal ones.
struct client_open {
  vfs_handle_struct* handle;
  files_struct* file;
  bool is_protected;  // by a reservation that denies writes
  struct stat at_open;
};

static bool has_lease(files_struct* file) { return fsp_lease_type(file) != SMB2_LEASE_NONE; }

static void break_lease(files_struct* file) {
  if (!has_lease(file)) return;
  struct messaging_context* messaging = global_messaging_context();
  const struct share_mode_entry holder = {.pid = messaging_server_id(messaging),
                                          .share_file_id = fh_get_gen_id(file->fh)};
  if (!NT_STATUS_IS_OK(send_break_message(messaging, &file->file_id, &holder, SMB2_LEASE_NONE)))
    exit_server_cleanly("cannot break a lease");
}

static files_struct* break_if_key_matches(files_struct* file, void* key) {
  if (file->oplock_type == LEASE_OPLOCK &&
      memcmp(&file->lease->lease.lease_key, key, sizeof(struct smb2_lease_key)) == 0)
    break_lease(file);
  return NULL;
}

static bool schedule_revalidation(struct client_open* open);

// A reservation does not prevent a chmod or an unlink, and is lost if the mount's session expires.
static void revalidate(struct tevent_context* events, struct tevent_timer* timer, struct timeval time,
                       void* data) {
  struct client_open* open = data;
  if (!has_lease(open->file)) return;
  struct stat now;
  if (fstat(fsp_get_io_fd(open->file), &now) != 0 ||
      timespec_compare(&now.st_ctim, &open->at_open.st_ctim) != 0 || !schedule_revalidation(open))
    break_lease(open->file);
}

static bool schedule_revalidation(struct client_open* open) {
  return tevent_add_timer(global_event_context(), VFS_MEMCTX_FSP_EXTENSION(open->handle, open->file),
                          timeval_current_ofs(REVALIDATE_SECONDS, 0), revalidate, open) != NULL;
}

static void track_open(vfs_handle_struct* handle, files_struct* file) {
  struct client_open* open = VFS_ADD_FSP_EXTENSION(handle, file, struct client_open, NULL);
  if (open == NULL) exit_server_cleanly("out of memory");
  *open = (struct client_open){.handle = handle, .file = file};
  open->is_protected = has_lease(file) && file->fsp_flags.kernel_share_modes_taken &&
                       ioctl(fsp_get_io_fd(file), CLAUDEFS_IOC_CHECK_WRITES_DENIED) == 0 &&
                       fstat(fsp_get_io_fd(file), &open->at_open) == 0 && schedule_revalidation(open);
}

// A client has one cache for all its opens of a file, and any of them may be the last to close.
static void break_unless_all_protected(vfs_handle_struct* handle, struct file_id id) {
  files_struct* const first = file_find_di_first(handle->conn->sconn, id, true);
  bool all_protected = true;
  for (files_struct* file = first; file != NULL; file = file_find_di_next(file, true)) {
    const struct client_open* open = VFS_FETCH_FSP_EXTENSION(handle, file);
    if (open != NULL && !open->is_protected) all_protected = false;
  }
  if (all_protected) return;
  for (files_struct* file = first; file != NULL; file = file_find_di_next(file, true)) break_lease(file);
}

// A read-only certificate makes the mount read-only, and cannot take reservations.
static bool is_mount_writable(const connection_struct* share) {
  return access(share->connectpath, W_OK) == 0 || errno == EACCES;
}

static bool will_deny_writes(connection_struct* share, const struct smb_filename* name, uint32_t access,
                             uint32_t shared) {
  const uint32_t reads =
      SEC_FILE_READ_DATA | SEC_FILE_EXECUTE | SEC_GENERIC_READ | SEC_GENERIC_EXECUTE | SEC_GENERIC_ALL;
  if ((shared & FILE_SHARE_WRITE) || !(access & reads) || name->stream_name != NULL || name->twrp != 0)
    return false;
  return lp_kernel_share_modes(SNUM(share)) && is_mount_writable(share);
}

NTSTATUS create_with_read_lease(vfs_handle_struct* handle, struct smb_request* request,
                                files_struct* directory, struct smb_filename* name, uint32_t access,
                                uint32_t shared, uint32_t disposition, uint32_t options, uint32_t attributes,
                                uint32_t oplock, const struct smb2_lease* lease, uint64_t allocation,
                                uint32_t private_flags, struct security_descriptor* descriptor,
                                struct ea_list* eas, files_struct** file, int* info,
                                const struct smb2_create_blobs* blobs_in,
                                struct smb2_create_blobs* blobs_out) {
  const uint32_t no_oplock = oplock & SAMBA_PRIVATE_OPLOCK_MASK;
  struct smb2_lease read_lease = lease != NULL ? *lease : (struct smb2_lease){0};
  read_lease.lease_state &= SMB2_LEASE_READ;
  if (oplock == no_oplock || !will_deny_writes(handle->conn, name, access, shared))
    oplock = no_oplock;
  else if (oplock != LEASE_OPLOCK)
    oplock = no_oplock | LEVEL_II_OPLOCK;
  NTSTATUS status;
  for (;; oplock = no_oplock) {
    status =
        SMB_VFS_NEXT_CREATE_FILE(handle, request, directory, name, access, shared, disposition, options,
                                 attributes, oplock, oplock == LEASE_OPLOCK ? &read_lease : NULL, allocation,
                                 private_flags, descriptor, eas, file, info, blobs_in, blobs_out);
    // Samba refuses the key of a lease whose file another protocol has replaced or renamed.
    if (oplock != LEASE_OPLOCK || !NT_STATUS_EQUAL(status, NT_STATUS_INVALID_PARAMETER)) break;
  }
  if (!NT_STATUS_IS_OK(status) || request == NULL || (oplock & INTERNAL_OPEN_ONLY)) return status;
  // An open for attributes alone cannot use cached data.
  if (!has_lease(*file) && !((*file)->access_mask & (SEC_FILE_READ_DATA | SEC_FILE_EXECUTE))) return status;
  if (lease != NULL && oplock != LEASE_OPLOCK)
    files_forall(handle->conn->sconn, break_if_key_matches, &read_lease.lease_key);
  track_open(handle, *file);
  break_unless_all_protected(handle, (*file)->file_id);
  return status;
}
