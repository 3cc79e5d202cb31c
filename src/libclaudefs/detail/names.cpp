// The C functions that take a path.
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "libclaudefs/detail/client.h"

namespace claudefs::libclaudefs {
namespace {

constexpr const char* kUnknownFlags = "unknown flags";

path::Follow follow_of(unsigned flags) {
  return (flags & CLAUDEFS_NOFOLLOW) != 0 ? path::Follow::no : path::Follow::yes;
}

Outcome give_bytes(std::string_view bytes, void* buffer, std::size_t size) {
  if (size != 0 && buffer == nullptr) return fail(Errc::invalid_argument, "the buffer is NULL");
  if (size != 0 && size < bytes.size()) return fail(Errc::out_of_range, "the buffer is too small");
  if (size != 0) copy_bytes(as_bytes(bytes), static_cast<std::byte*>(buffer));
  return static_cast<i64>(bytes.size());
}

Task<Outcome> read_link(Session& session, const char* name, void* buffer, std::size_t size) {
  co_return give_bytes(co_await session.tree->read_link(name, session.caller()), buffer, size);
}

Task<Outcome> get_xattr(Session& session, const char* name, const char* key, void* buffer, std::size_t size) {
  const client::Inode inode = co_await session.tree->stat(name, session.caller());
  const Buffer value = co_await session.connection.files().get_xattr(inode.id, key, session.caller());
  co_return give_bytes(value.text(), buffer, size);
}

Task<Outcome> list_xattrs(Session& session, const char* name, void* buffer, std::size_t size) {
  const client::Inode inode = co_await session.tree->stat(name, session.caller());
  const std::vector<std::string> keys =
      co_await session.connection.files().list_xattrs(inode.id, session.caller());
  std::string list;
  for (const std::string& key : keys) list.append(key).push_back('\0');
  co_return give_bytes(list, buffer, size);
}

Task<Outcome> get_usage(Session& session, const char* name, struct claudefs_statfs* out) {
  const client::Inode inode = co_await session.tree->stat(name, session.caller());
  const client::FileSystemUsage usage = co_await session.connection.files().usage(inode.id);
  *out = {usage.total_bytes, usage.free_bytes, usage.inodes_used, usage.inodes_free, {}};
  co_return 0;
}

int change_attributes(claudefs_client* client, const char* name, client::AttributeChange change,
                      unsigned flags) {
  if ((flags & ~CLAUDEFS_NOFOLLOW) != 0) return invalid(kUnknownFlags);
  return call(client, {name}, OperationClass::setattr, [&](Session& s) {
    change.caller = s.caller();
    return as_status(s.tree->set_attributes(name, change, follow_of(flags)));
  });
}

bool take_time(claudefs_time time, std::optional<meta::Time>& exact, bool& now) {
  now = time.nanoseconds == UTIME_NOW;
  if (now || time.nanoseconds == UTIME_OMIT) return true;
  exact = meta::Time{time.seconds, static_cast<u32>(time.nanoseconds)};
  return time.nanoseconds >= 0 && time.nanoseconds < 1'000'000'000;
}

}  // namespace

extern "C" {

int claudefs_sync(claudefs_client* client) {
  return call(client, {}, OperationClass::sync,
              [](Session& s) { return as_status(s.connection.files().sync_all()); });
}

int claudefs_statfs(claudefs_client* client, const char* path, struct claudefs_statfs* out) {
  return call(client, {path, out}, OperationClass::other,
              [&](Session& s) { return get_usage(s, path, out); });
}

int claudefs_stat(claudefs_client* client, const char* path, struct claudefs_stat* out, unsigned flags) {
  if ((flags & ~CLAUDEFS_NOFOLLOW) != 0) return invalid(kUnknownFlags);
  return call_anywhere(client, {path, out}, OperationClass::stat, [&](Lane& s) {
    return store_stat(s.tree->stat(path, s.caller(), follow_of(flags)), out);
  });
}

int claudefs_access(claudefs_client* client, const char* path, int mode) {
  static_assert(R_OK == meta::kMayRead && W_OK == meta::kMayWrite && X_OK == meta::kMayExecute);
  if ((mode & ~(R_OK | W_OK | X_OK)) != 0) return invalid(kUnknownFlags);
  return call_anywhere(client, {path}, OperationClass::stat,
                       [&](Lane& s) { return as_status(s.tree->access(path, s.caller(), mode)); });
}

int claudefs_mkdir(claudefs_client* client, const char* path, uint32_t mode) {
  return call(client, {path}, OperationClass::create,
              [&](Session& s) { return as_status(s.tree->make_directory(path, s.caller(), mode)); });
}

int claudefs_mkdirs(claudefs_client* client, const char* path, uint32_t mode) {
  return call(client, {path}, OperationClass::create,
              [&](Session& s) { return as_status(s.tree->make_directories(path, s.caller(), mode)); });
}

int claudefs_rmdir(claudefs_client* client, const char* path) {
  return call(client, {path}, OperationClass::remove,
              [&](Session& s) { return as_status(s.tree->remove_directory(path, s.caller())); });
}

int claudefs_unlink(claudefs_client* client, const char* path) {
  return call(client, {path}, OperationClass::remove,
              [&](Session& s) { return as_status(s.tree->unlink(path, s.caller())); });
}

int claudefs_rename(claudefs_client* client, const char* from, const char* to, unsigned flags) {
  if (flags != 0 && flags != CLAUDEFS_NOREPLACE && flags != CLAUDEFS_EXCHANGE) return invalid(kUnknownFlags);
  meta::RenameMode mode = meta::RenameMode::replace;
  if (flags != 0)
    mode = flags == CLAUDEFS_EXCHANGE ? meta::RenameMode::exchange : meta::RenameMode::no_replace;
  return call(client, {from, to}, OperationClass::rename,
              [&](Session& s) { return as_status(s.tree->rename(from, to, s.caller(), mode)); });
}

int claudefs_link(claudefs_client* client, const char* existing, const char* path) {
  return call(client, {existing, path}, OperationClass::create,
              [&](Session& s) { return as_status(s.tree->link(existing, path, s.caller())); });
}

int claudefs_symlink(claudefs_client* client, const char* target, const char* path) {
  return call(client, {target, path}, OperationClass::create,
              [&](Session& s) { return as_status(s.tree->make_symlink(target, path, s.caller())); });
}

int64_t claudefs_readlink(claudefs_client* client, const char* path, char* buffer, size_t size) {
  return call(client, {path}, OperationClass::stat,
              [&](Session& s) { return read_link(s, path, buffer, size); });
}

int claudefs_chmod(claudefs_client* client, const char* path, uint32_t mode) {
  return change_attributes(client, path, {.mode = mode & 07777}, 0);
}

int claudefs_chown(claudefs_client* client, const char* path, uint32_t uid, uint32_t gid, unsigned flags) {
  client::AttributeChange change;
  if (uid != UINT32_MAX) change.uid = uid;
  if (gid != UINT32_MAX) change.gid = gid;
  return change_attributes(client, path, std::move(change), flags);
}

int claudefs_utimens(claudefs_client* client, const char* path, const claudefs_time* times, unsigned flags) {
  constexpr claudefs_time kNow[] = {{0, UTIME_NOW}, {0, UTIME_NOW}};
  if (times == nullptr) times = kNow;
  client::AttributeChange change;
  if (!take_time(times[0], change.accessed, change.accessed_now) ||
      !take_time(times[1], change.modified, change.modified_now))
    return invalid("nanoseconds are from 0 to 999999999");
  return change_attributes(client, path, std::move(change), flags);
}

int claudefs_setxattr(claudefs_client* client, const char* path, const char* name, const void* value,
                      size_t size, int flags) {
  static_assert(XATTR_CREATE == int(meta::XattrMode::create) &&
                XATTR_REPLACE == int(meta::XattrMode::replace));
  if (flags < 0 || flags > XATTR_REPLACE) return invalid(kUnknownFlags);
  if (size > 64_KiB) return report(E2BIG, "an extended attribute has at most 64 KiB");
  return call(client, {path, name, size == 0 ? "" : value}, OperationClass::setattr, [&](Session& s) {
    const Buffer bytes = Buffer::copy_of(ByteSpan(static_cast<const std::byte*>(value), size));
    return as_status(s.tree->set_xattr(path, s.caller(), name, bytes, static_cast<meta::XattrMode>(flags)));
  });
}

int claudefs_removexattr(claudefs_client* client, const char* path, const char* name) {
  return call(client, {path, name}, OperationClass::setattr,
              [&](Session& s) { return as_status(s.tree->remove_xattr(path, s.caller(), name)); });
}

int64_t claudefs_getxattr(claudefs_client* client, const char* path, const char* name, void* buffer,
                          size_t size) {
  return call(client, {path, name}, OperationClass::stat,
              [&](Session& s) { return get_xattr(s, path, name, buffer, size); });
}

int64_t claudefs_listxattr(claudefs_client* client, const char* path, char* buffer, size_t size) {
  return call(client, {path}, OperationClass::stat,
              [&](Session& s) { return list_xattrs(s, path, buffer, size); });
}

}  // extern "C"
}  // namespace claudefs::libclaudefs
