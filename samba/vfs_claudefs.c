// SPDX-License-Identifier: GPL-3.0-or-later
// What Samba needs from a ClaudeFS mount beyond POSIX. docs/architecture/smb.md
#include "snapshots.h"

#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include "access/fuse/smb_ioctl.h"
#include "leases.h"

// A mount names its volume, and another tenant may have taken the name of a deleted one.
static bool has_other_volume(const connection_struct* connection) {
  const unsigned long long expected = lp_parm_ulonglong(SNUM(connection), "claudefs", "volume id", 0);
  if (expected == 0) return false;
  const int fd = open(connection->connectpath, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return true;
  unsigned long long mounted = 0;
  const int error = ioctl(fd, CLAUDEFS_IOC_VOLUME_ID, &mounted) == 0 ? 0 : errno;
  close(fd);
  return error != ENOTTY && mounted != expected;
}

// Without its mount, a share would store files on the local disk.
static int cfs_connect(vfs_handle_struct* handle, const char* service, const char* user) {
  struct statfs mount;
  if (statfs(handle->conn->connectpath, &mount) != 0 || mount.f_type != FUSE_SUPER_MAGIC) {
    DBG_ERR("ClaudeFS is not mounted at %s\n", handle->conn->connectpath);
    errno = ENOENT;
    return -1;
  }
  if (has_other_volume(handle->conn)) {
    DBG_ERR("the volume of share %s is not mounted at %s; to share this one, repeat `claudefs smb share`\n",
            service, handle->conn->connectpath);
    errno = ENOENT;
    return -1;
  }
  return snapshots_init(handle) ? SMB_VFS_NEXT_CONNECT(handle, service, user) : -1;
}

static int cfs_share_mode(vfs_handle_struct* handle, files_struct* file, uint32_t shared, uint32_t access) {
  if (fsp_is_alternate_stream(file) || file->fsp_name->twrp != 0) return 0;
  struct claudefs_share_mode mode = {0};
  if (access & (SEC_FILE_READ_DATA | SEC_FILE_EXECUTE)) mode.access |= CLAUDEFS_SHARE_READ;
  if (access & (SEC_FILE_WRITE_DATA | SEC_FILE_APPEND_DATA)) mode.access |= CLAUDEFS_SHARE_WRITE;
  // A close passes no access, and so releases the reservation.
  if (mode.access != 0 && !(shared & FILE_SHARE_READ)) mode.deny |= CLAUDEFS_SHARE_READ;
  if (mode.access != 0 && !(shared & FILE_SHARE_WRITE)) mode.deny |= CLAUDEFS_SHARE_WRITE;
  become_root();
  const int result = ioctl(fsp_get_io_fd(file), CLAUDEFS_IOC_SHARE_MODE, &mode);
  const int error = errno;
  unbecome_root();
  if (result != 0 && error != EAGAIN)
    DBG_ERR("share mode of %s: %s\n", fsp_str_dbg(file),
            error == ENOTTY ? "upgrade the mount" : strerror(error));
  errno = error;
  return result;
}

// NOT_SUPPORTED makes Samba scan the directory.
static NTSTATUS cfs_find_name(vfs_handle_struct* handle, files_struct* directory, const char* wanted,
                              TALLOC_CTX* memory, char** found) {
  struct claudefs_name name = {0};
  if (strlen(wanted) >= sizeof(name.text) || directory->fsp_name->twrp != 0) return NT_STATUS_NOT_SUPPORTED;
  memcpy(name.text, wanted, strlen(wanted));
  const int fd = openat(fsp_get_pathref_fd(directory), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return NT_STATUS_NOT_SUPPORTED;
  const int error = ioctl(fd, CLAUDEFS_IOC_FIND_NAME, &name) == 0 ? 0 : errno;
  close(fd);
  if (error == ENOENT) return NT_STATUS_OBJECT_NAME_NOT_FOUND;
  // Unicode pairs more letters than Windows does.
  if (error != 0 || !strequal(wanted, name.text)) return NT_STATUS_NOT_SUPPORTED;
  *found = talloc_strdup(memory, name.text);
  return *found != NULL ? NT_STATUS_OK : NT_STATUS_NO_MEMORY;
}

static int cfs_openat(vfs_handle_struct* handle, const files_struct* directory,
                      const struct smb_filename* name, files_struct* file, const struct vfs_open_how* given) {
  struct vfs_open_how how = *given;
  struct resolved real;
  if (!resolve_version(handle, directory, name, &real)) return -1;
  // Windows also asks for write access to versions that it only reads.
  if (name->twrp != 0 || (file->fsp_name != NULL && file->fsp_name->twrp != 0))
    how.flags &= ~(O_ACCMODE | O_CREAT | O_TRUNC);
  else if (lp_kernel_share_modes(SNUM(handle->conn)))
    how.flags |= CLAUDEFS_O_DEFER_SHARE_CHECK;
  return SMB_VFS_NEXT_OPENAT(handle, directory, &real.name, file, &how);
}

static int stat_version(vfs_handle_struct* handle, struct smb_filename* name, bool follow) {
  struct resolved real;
  if (!resolve_version(handle, NULL, name, &real)) return -1;
  const int result = follow ? SMB_VFS_NEXT_STAT(handle, &real.name) : SMB_VFS_NEXT_LSTAT(handle, &real.name);
  name->st = real.name.st;
  return result;
}

static int cfs_stat(vfs_handle_struct* handle, struct smb_filename* name) {
  return stat_version(handle, name, true);
}

static int cfs_lstat(vfs_handle_struct* handle, struct smb_filename* name) {
  return stat_version(handle, name, false);
}

static int cfs_fstatat(vfs_handle_struct* handle, const files_struct* directory,
                       const struct smb_filename* name, SMB_STRUCT_STAT* out, int flags) {
  struct resolved real;
  if (!resolve_version(handle, directory, name, &real)) return -1;
  return SMB_VFS_NEXT_FSTATAT(handle, directory, &real.name, out, flags);
}

static int cfs_readlinkat(vfs_handle_struct* handle, const files_struct* directory,
                          const struct smb_filename* name, char* out, size_t size) {
  struct resolved real;
  if (!resolve_version(handle, directory, name, &real)) return -1;
  return SMB_VFS_NEXT_READLINKAT(handle, directory, &real.name, out, size);
}

static int cfs_chdir(vfs_handle_struct* handle, const struct smb_filename* name) {
  struct resolved real;
  return resolve_version(handle, NULL, name, &real) ? SMB_VFS_NEXT_CHDIR(handle, &real.name) : -1;
}

static struct smb_filename* cfs_realpath(vfs_handle_struct* handle, TALLOC_CTX* memory,
                                         const struct smb_filename* name) {
  struct resolved real;
  return resolve_version(handle, NULL, name, &real) ? SMB_VFS_NEXT_REALPATH(handle, memory, &real.name)
                                                    : NULL;
}

// A change by the name of a previous version would hit the live file.
static bool is_live(const struct smb_filename* name) {
  if (name->twrp != 0) errno = EROFS;
  return name->twrp == 0;
}

static int cfs_mkdirat(vfs_handle_struct* handle, files_struct* directory, const struct smb_filename* name,
                       mode_t mode) {
  return is_live(name) ? SMB_VFS_NEXT_MKDIRAT(handle, directory, name, mode) : -1;
}

static int cfs_unlinkat(vfs_handle_struct* handle, files_struct* directory, const struct smb_filename* name,
                        int flags) {
  return is_live(name) ? SMB_VFS_NEXT_UNLINKAT(handle, directory, name, flags) : -1;
}

#if SMB_VFS_INTERFACE_VERSION >= 50  // Samba 4.22
static int cfs_renameat(vfs_handle_struct* handle, files_struct* from_directory,
                        const struct smb_filename* from, files_struct* to_directory,
                        const struct smb_filename* to, const struct vfs_rename_how* how) {
  if (!is_live(from) || !is_live(to)) return -1;
  return SMB_VFS_NEXT_RENAMEAT(handle, from_directory, from, to_directory, to, how);
}
#else
static int cfs_renameat(vfs_handle_struct* handle, files_struct* from_directory,
                        const struct smb_filename* from, files_struct* to_directory,
                        const struct smb_filename* to) {
  if (!is_live(from) || !is_live(to)) return -1;
  return SMB_VFS_NEXT_RENAMEAT(handle, from_directory, from, to_directory, to);
}
#endif

static int cfs_linkat(vfs_handle_struct* handle, files_struct* from_directory,
                      const struct smb_filename* from, files_struct* to_directory,
                      const struct smb_filename* to, int flags) {
  if (!is_live(from) || !is_live(to)) return -1;
  return SMB_VFS_NEXT_LINKAT(handle, from_directory, from, to_directory, to, flags);
}

static const struct vfs_fn_pointers functions = {
    .connect_fn = cfs_connect,
    .create_file_fn = create_with_read_lease,
    .filesystem_sharemode_fn = cfs_share_mode,
    .get_real_filename_at_fn = cfs_find_name,
    .get_shadow_copy_data_fn = list_versions,
    .openat_fn = cfs_openat,
    .stat_fn = cfs_stat,
    .lstat_fn = cfs_lstat,
    .fstatat_fn = cfs_fstatat,
    .readlinkat_fn = cfs_readlinkat,
    .chdir_fn = cfs_chdir,
    .realpath_fn = cfs_realpath,
    .mkdirat_fn = cfs_mkdirat,
    .unlinkat_fn = cfs_unlinkat,
    .renameat_fn = cfs_renameat,
    .linkat_fn = cfs_linkat,
};

NTSTATUS samba_init_module(TALLOC_CTX* memory) {
  return smb_register_vfs(SMB_VFS_INTERFACE_VERSION, "claudefs", &functions);
}
