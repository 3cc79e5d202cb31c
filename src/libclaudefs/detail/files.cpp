// The C functions for open files and directories.
#include <sys/file.h>

#include <cerrno>

#include "access/path/replacement.h"
#include "libclaudefs/detail/client.h"

namespace claudefs::libclaudefs {
namespace {

constexpr u64 kCopyRangeBytes = 1_GiB;  // in one step, as through a mount

Task<Outcome> read_entries(OpenFile& open, claudefs_dirent* out, std::size_t capacity) {
  const runtime::Mutex::Guard alone = co_await open.listing.lock();
  if (open.entries.empty()) {
    std::vector<client::DirectoryEntry> page = co_await open.directory->next(true);
    std::ranges::move(page, std::back_inserter(open.entries));
  }
  std::size_t count = 0;
  for (; count < capacity && !open.entries.empty(); ++count, open.entries.pop_front()) {
    out[count] = {stat_of(*open.entries.front().attributes), {}};
    open.entries.front().name.copy(out[count].name, sizeof out[count].name - 1);
  }
  co_return static_cast<i64>(count);
}

Task<Outcome> change_lock(Session& session, OpenFile& open, claudefs_fd number, int operation) {
  client::FileSystem& files = session.connection.files();
  const client::HandleId handle = open.file->handle();
  const client::Lock lock{
      .owner = static_cast<u64>(number), .flock = true, .exclusive = (operation & LOCK_EX) != 0};
  if ((operation & LOCK_UN) != 0) co_return co_await as_status(files.unlock(handle, lock));
  if ((operation & LOCK_NB) != 0) co_return co_await files.set_lock(handle, lock) ? 0 : -EWOULDBLOCK;
  co_return co_await files.wait_for_lock(handle, lock, open) == client::LockOutcome::held ? 0 : -EINTR;
}

Task<Outcome> copy_between(OpenFile& from, u64 from_offset, OpenFile& to, u64 to_offset, u64 length) {
  u64 done = 0;
  while (done < length) {
    const u64 step = std::min(kCopyRangeBytes, length - done);
    const u64 copied = co_await to.file->copy_from(*from.file, from_offset + done, to_offset + done, step);
    if (copied == 0) break;
    done += copied;
  }
  co_return static_cast<i64>(done);
}

Task<Outcome> copy_permissions_to(Session& session, OpenFile& open, std::string from) {
  const client::Inode old = co_await session.tree->stat(std::move(from), session.caller());
  co_await path::inherit_permissions(session.connection.files(), old, *open.file, session.caller());
  co_return 0;
}

Task<Outcome> publish_unnamed(Session& session, OpenFile& open, std::string name, path::Replace replace) {
  if (open.file->inode().nlink != 0) co_return fail(Errc::invalid_argument, "the file is not from O_TMPFILE");
  co_await session.tree->publish(*open.file, std::move(name), session.caller(), replace);
  co_return 0;
}

}  // namespace

extern "C" {

claudefs_fd claudefs_opendir(claudefs_client* client, const char* path) {
  return call(client, {path}, OperationClass::open, [&](Session& s) { return s.open_directory(path); });
}

int64_t claudefs_readdir(claudefs_client* client, claudefs_fd directory, claudefs_dirent* entries,
                         size_t capacity) {
  if (entries == nullptr || capacity == 0) return invalid("give space for at least one entry");
  return call_on_file(client, directory, Needs::directory, OperationClass::readdir,
                      [&](Session&, OpenFile& open) { return read_entries(open, entries, capacity); });
}

claudefs_fd claudefs_open(claudefs_client* client, const char* path, int flags, uint32_t mode) {
  const bool creates = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE;
  const auto open = [&](Lane& lane) { return lane.open(path, flags, mode); };
  if (!creates && (flags & (O_ACCMODE | O_TRUNC)) == O_RDONLY)
    return call_anywhere(client, {path}, OperationClass::open, open);
  return call(client, {path}, creates ? OperationClass::create : OperationClass::open, open);
}

int claudefs_close(claudefs_client* client, claudefs_fd file) {
  return call_anywhere(client, {}, OperationClass::other, [&](Lane& lane) { return lane.close(file); });
}

int64_t claudefs_pread(claudefs_client* client, claudefs_fd file, void* buffer, size_t length,
                       uint64_t offset) {
  if (buffer == nullptr && length != 0) return invalid("the buffer is NULL");
  return call_on_file_anywhere(
      client, file, Needs::reading, OperationClass::read, [&](Lane& lane, OpenFile& open) {
        return read_into(lane, open, {static_cast<std::byte*>(buffer), length}, offset);
      });
}

int64_t claudefs_pwrite(claudefs_client* client, claudefs_fd file, const void* buffer, size_t length,
                        uint64_t offset) {
  if (buffer == nullptr && length != 0) return invalid("the buffer is NULL");
  return call_on_file_anywhere(
      client, file, Needs::writing, OperationClass::write, [&](Lane& lane, OpenFile& open) {
        return write_from(lane, open, {static_cast<const std::byte*>(buffer), length}, offset);
      });
}

int claudefs_fsync(claudefs_client* client, claudefs_fd file) {
  return call_on_file(client, file, Needs::file, OperationClass::sync,
                      [](Session&, OpenFile& open) { return as_status(open.file->sync()); });
}

int claudefs_fstat(claudefs_client* client, claudefs_fd file, struct claudefs_stat* out) {
  if (out == nullptr) return invalid("an argument is NULL");
  return call_on_file_anywhere(
      client, file, Needs::file, OperationClass::stat,
      [&](Lane& lane, OpenFile& open) { return store_stat(lane.file_of(open).stat(), out); });
}

int claudefs_fchmod(claudefs_client* client, claudefs_fd file, uint32_t mode) {
  return call_on_file(client, file, Needs::writing, OperationClass::setattr, [&](Session&, OpenFile& open) {
    return as_status(open.file->set_attributes({.mode = mode & 07777}));
  });
}

int claudefs_ftruncate(claudefs_client* client, claudefs_fd file, uint64_t size) {
  return call_on_file(client, file, Needs::writing, OperationClass::setattr,
                      [&](Session&, OpenFile& open) { return as_status(open.file->truncate(size)); });
}

int claudefs_flock(claudefs_client* client, claudefs_fd file, int operation) {
  const int kind = operation & ~LOCK_NB;
  if (kind != LOCK_SH && kind != LOCK_EX && kind != LOCK_UN)
    return invalid("give LOCK_SH, LOCK_EX or LOCK_UN");
  return call_on_file(client, file, Needs::file, OperationClass::other,
                      [&](Session& s, OpenFile& open) { return change_lock(s, open, file, operation); });
}

int64_t claudefs_copy_range(claudefs_client* client, claudefs_fd from, uint64_t from_offset, claudefs_fd to,
                            uint64_t to_offset, uint64_t length) {
  if (from_offset > INT64_MAX || to_offset > INT64_MAX) return invalid("an offset is negative");
  return call_on_file(client, from, Needs::reading, OperationClass::other, [&](Session& s, OpenFile& source) {
    return s.with_file(to, Needs::writing, [&](OpenFile& target) {
      return copy_between(source, from_offset, target, to_offset, length);
    });
  });
}

int claudefs_copy_permissions(claudefs_client* client, claudefs_fd file, const char* from) {
  if (from == nullptr) return invalid("an argument is NULL");
  return call_on_file(client, file, Needs::writing, OperationClass::setattr,
                      [&](Session& s, OpenFile& open) { return copy_permissions_to(s, open, from); });
}

int claudefs_publish(claudefs_client* client, claudefs_fd file, const char* path, unsigned flags) {
  if (path == nullptr || (flags & ~CLAUDEFS_NOREPLACE) != 0)
    return invalid("give a path, and 0 or CLAUDEFS_NOREPLACE");
  const auto replace = flags == 0 ? path::Replace::yes : path::Replace::no;
  return call_on_file(client, file, Needs::writing, OperationClass::rename,
                      [&](Session& s, OpenFile& open) { return publish_unnamed(s, open, path, replace); });
}

}  // extern "C"
}  // namespace claudefs::libclaudefs
