// The verbs that finding and reading a file need, for code that runs on any reactor. On the main one they are
// the FileSystem's own; on a further one, its proxy's (proxy.h). Like those, they check no permissions.
#pragma once

#include "client/file_system.h"
#include "client/snapshot_inode.h"

namespace claudefs::client {

class Proxy;

// The request has had no effect on this further reactor, and the main one must serve it.
inline constexpr Errc kNeedsMain = Errc::not_leader;
inline std::unexpected<Error> needs_main() { return fail(kNeedsMain, "only the main reactor serves this"); }

// A handle. The FileSystem or Proxy outlives it and its tasks.
class Reads {
 public:
  template <class T>
  using Task = runtime::Task<T>;

  Reads(FileSystem& files) : files_(&files) {}
  explicit Reads(Proxy& proxy);

  Proxy* proxy() const { return proxy_; }  // null on the main reactor
  FileSystem& files() const {
    CFS_CHECK(proxy_ == nullptr);
    return *files_;
  }
  Reads for_main() const { return *files_; }
  const FileSystem* identity() const { return files_; }

  InodeId root() const;  // of the volume
  bool squashes_root() const;
  std::optional<SnapshotInode> snapshot_inode(InodeId inode) const;

  // A proxy fails these two with kNeedsMain in a snapshot.
  Task<Result<Inode>> lookup(InodeId parent, std::string name, Caller caller = {}) const;
  Task<Result<Inode>> get_attributes(InodeId inode) const;
  Task<Result<Buffer>> get_xattr(InodeId inode, std::string name) const;  // a stored one, as root
  Task<Result<Opened>> open(InodeId inode, OpenFlags flags) const;
  // Opens for reading as root. The audit log names `user`.
  Task<Result<Opened>> open_for(InodeId inode, Caller user) const;
  Task<Result<ReadResult>> read(InodeId inode, HandleId handle, u64 offset, u64 length) const;
  Task<Result<void>> release(InodeId inode, HandleId handle) const;

 private:
  FileSystem* files_;
  Proxy* proxy_ = nullptr;
};

}  // namespace claudefs::client
