// SPDX-License-Identifier: GPL-3.0-or-later
#include "snapshots.h"

#include "ntioctl.h"

#define SNAPSHOTS ".snapshots"
#define CREATED_XATTR "user.claudefs.snapshot.created"
#define CACHE_SECONDS 2

struct snapshot {
  time_t time;
  char name[NAME_MAX + 1];
};
struct snapshots {
  struct snapshot* all;  // the oldest first
  size_t count;
  time_t loaded;
};

bool snapshots_init(vfs_handle_struct* handle) {
  handle->data = talloc_zero(handle->conn, struct snapshots);
  return handle->data != NULL;
}

static int compare_snapshots(const struct snapshot* a, const struct snapshot* b) {
  if (a->time != b->time) return a->time < b->time ? -1 : 1;
  return strcmp(a->name, b->name);
}

// Returns false if memory is short.
static bool add_snapshot(struct snapshots* list, const char* directory, const char* name) {
  char path[PATH_MAX], created[12] = "";
  if (ISDOT(name) || ISDOTDOT(name) || snprintf(path, sizeof(path), "%s/%s", directory, name) >= PATH_MAX ||
      lgetxattr(path, CREATED_XATTR, created, sizeof(created) - 1) <= 0)
    return true;
  struct snapshot* grown = talloc_realloc(list, list->all, struct snapshot, list->count + 1);
  if (grown == NULL) return false;
  list->all = grown;
  grown[list->count].time = atoll(created);
  memcpy(grown[list->count++].name, name, strlen(name) + 1);
  return true;
}

static bool load_snapshots(vfs_handle_struct* handle) {
  struct snapshots* list = handle->data;
  list->count = 0;
  list->loaded = time_mono(NULL);
  char path[PATH_MAX];
  snprintf(path, sizeof(path), "%s/" SNAPSHOTS, handle->conn->connectpath);
  const int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
  if (fd < 0) return errno == ENOENT;
  DIR* directory = fdopendir(fd);
  if (directory == NULL) {
    close(fd);
    return false;
  }
  const struct dirent* entry;
  do {
    errno = 0;
    entry = readdir(directory);
  } while (entry != NULL && add_snapshot(list, path, entry->d_name));
  const bool is_complete = entry == NULL && errno == 0;
  closedir(directory);
  if (!is_complete) list->count = 0;
  TYPESAFE_QSORT(list->all, list->count, compare_snapshots);
  // The time is the only name that a client sees, so it must be unique.
  for (size_t i = 1; i < list->count; ++i)
    list->all[i].time = MAX(list->all[i].time, list->all[i - 1].time + 1);
  return is_complete;
}

static const char* name_at(const struct snapshots* list, NTTIME time) {
  for (size_t i = 0; i < list->count; ++i)
    if (list->all[i].time == nt_time_to_unix(time)) return list->all[i].name;
  errno = ENOENT;
  return NULL;
}

static const char* find_snapshot(vfs_handle_struct* handle, NTTIME time) {
  const struct snapshots* list = handle->data;
  const char* name = time_mono(NULL) - list->loaded < CACHE_SECONDS ? name_at(list, time) : NULL;
  return name == NULL && load_snapshots(handle) ? name_at(list, time) : name;
}

static bool is_in_snapshot(const char* path) {
  return strncmp(path, SNAPSHOTS "/", strlen(SNAPSHOTS "/")) == 0 || strstr(path, "/" SNAPSHOTS "/") != NULL;
}

bool resolve_version(vfs_handle_struct* handle, const files_struct* directory,
                     const struct smb_filename* name, struct resolved* out) {
  out->name = *name;
  const char *root = ".", *rest = name->base_name;
  if (name->twrp == 0 || is_in_snapshot(rest)) return true;
  if (rest[0] == '/') {
    root = handle->conn->connectpath;
    const size_t length = strlen(root);
    if (strncmp(rest, root, length) != 0 || (rest[length] != '/' && rest[length] != '\0')) return true;
    rest += length;
  } else if (directory != NULL && directory != handle->conn->cwd_fsp) {
    if (directory->fsp_name->twrp != 0) return true;
  } else {
    if (getcwd(out->path, sizeof(out->path)) == NULL) return false;
    if (is_in_snapshot(out->path)) return true;
  }
  const char* snapshot = find_snapshot(handle, name->twrp);
  if (snapshot == NULL) return false;
  out->name.base_name = out->path;
  if (snprintf(out->path, PATH_MAX, "%s/" SNAPSHOTS "/%s/%s", root, snapshot, rest) < PATH_MAX) return true;
  errno = ENAMETOOLONG;
  return false;
}

int list_versions(vfs_handle_struct* handle, files_struct* file, struct shadow_copy_data* out, bool labels) {
  if (!load_snapshots(handle)) return -1;
  const struct snapshots* list = handle->data;
  out->num_volumes = list->count;
  if (!labels) return 0;
  out->labels = talloc_zero_array(out, SHADOW_COPY_LABEL, list->count);
  if (out->labels == NULL) return -1;
  for (size_t i = 0; i < list->count; ++i) {
    struct tm utc;
    strftime(out->labels[i], sizeof(SHADOW_COPY_LABEL), GMT_FORMAT,
             gmtime_r(&list->all[list->count - 1 - i].time, &utc));
  }
  return 0;
}
