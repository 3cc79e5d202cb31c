// Open files and directories of a Tree. Their FileSystem must outlive them.
#pragma once

#include <vector>

#include "access/path/permission.h"

namespace claudefs::access::path {

// A regular file. Copies refer to the same handle. Call close() exactly once, after all other calls have
// ended.
class File {
 public:
  File(client::Reads files, client::Opened opened, int flags, Caller caller, bool created)
      : reads_(files),
        opened_(std::move(opened)),
        flags_(flags),
        caller_(std::move(caller)),
        created_(created) {}

  // The same handle for another reactor. A proxy allows read(), write(), stat(), and close() of a reader.
  File through(client::Reads files) const { return {files, opened_, flags_, caller_, created_}; }

  client::HandleId handle() const { return opened_.handle; }  // for locks, seek and the like
  const Inode& inode() const { return opened_.inode; }        // as of the open
  bool created() const { return created_; }
  bool is_readable() const;
  bool is_writable() const;

  // Reads, writes and the like fail with not_permitted if the file is not open for them.
  Task<Result<client::ReadResult>> read(u64 offset, u64 length) const;
  // Shares `data`. With O_APPEND, ignores `offset`.
  Task<Result<void>> write(u64 offset, Buffer data) const;
  Task<Result<void>> truncate(u64 size) const;
  Task<Result<void>> allocate(client::AllocateRequest request) const;
  // Moves no bytes. Returns how many were copied, which may be fewer than `length`; 0 at the source's end.
  Task<Result<u64>> copy_from(File source, u64 source_offset, u64 offset, u64 length) const;
  Task<Result<Inode>> stat() const;
  Task<Result<Inode>> set_attributes(client::AttributeChange change) const;  // fills in caller and handle
  Task<Result<void>> sync() const;
  // Reports a failed write-back, and closes the file even then. Only sync() makes content durable.
  Task<Result<void>> close() const;

 private:
  Task<Result<void>> write_by_proxy(u64 offset, Buffer data) const;
  Task<Result<void>> begin_change() const;
  Task<Result<void>> end_change() const;

  client::Reads reads_;
  client::Opened opened_;
  int flags_;
  Caller caller_;
  bool created_;
};

class Directory {
 public:
  // Checks the right to read. Errors: not_directory, access_denied.
  static Task<Result<Directory>> open(client::FileSystem& files, Inode directory, Caller caller);
  Directory(Directory&& other) noexcept;
  Directory& operator=(Directory&& other) noexcept;
  ~Directory();

  const Inode& inode() const { return inode_; }  // as of the open
  // The next entries, in hash order and without "." and "..". Empty: the end. `with_attributes` needs the
  // right to search; then every entry has them, and entries that vanish meanwhile are left out.
  Task<Result<std::vector<client::DirectoryEntry>>> next(bool with_attributes);

 private:
  Directory(client::FileSystem& files, Inode inode, Caller caller, client::HandleId handle)
      : files_(&files), inode_(std::move(inode)), caller_(std::move(caller)), handle_(handle) {}

  client::FileSystem* files_;
  Inode inode_;
  Caller caller_;
  client::HandleId handle_;
  u64 cookie_ = 0;
};

// Makes this client's changes of names in `directory` durable, also with names=fast.
Task<Result<void>> sync_directory(client::FileSystem& files, InodeId directory);

}  // namespace claudefs::access::path
