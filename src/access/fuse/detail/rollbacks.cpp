#include "access/fuse/detail/rollbacks.h"

#include <fcntl.h>

#include "meta/acl.h"

namespace claudefs::access::fuse::detail {

void Rollbacks::begin(const Request& request) {
  const InodeId inode = request.node();
  const u32 thread = request.header.pid;
  switch (request.opcode()) {
    case FUSE_GETXATTR:
      if (request.names[0] == meta::kCapability) return announce(request);
      return;
    case FUSE_SETATTR:  // its announcement must outlast a crash before the reply
      under_way_[request.header.unique] = {inode, thread, false};
      return;
    case FUSE_WRITE: {
      const auto in = request.as<fuse_write_in>();
      if ((in.write_flags & FUSE_WRITE_CACHE) != 0) return;
      if ((in.write_flags & FUSE_WRITE_LOCKOWNER) != 0)
        under_way_[request.header.unique] = {inode, thread, true};
      note_flags(inode, in.fh, in.flags);  // fcntl sets them without a request
      break;
    }
    case FUSE_READ:  // a resent readahead may be older than the announcement
      if (request.is_resent()) return;
      break;
    case FUSE_RELEASE:
      return forget(request);
    case FUSE_COPY_FILE_RANGE:
      return void(hints_.erase({InodeId{request.as<fuse_copy_file_range_in>().nodeid_out}, 0, thread}));
    case FUSE_GETATTR:  // fuse_setattr asks for the mode of a set-ID file
    case FUSE_REMOVEXATTR:
      return;
    default:
      break;
  }
  // Thread 0 stands for many, whose requests would take each other's announcements.
  if (thread != 0 || request.opcode() == FUSE_WRITE || request.opcode() == FUSE_FALLOCATE)
    hints_.erase({inode, 0, thread});
}

// Before ftruncate(2), Linux looks for a capability to remove. It does not before a write through a direct
// descriptor, or before its rollback.
void Rollbacks::announce(const Request& request) {
  const KernelInode* const known = kernel_.find(request.node());
  if (known != nullptr && known->written && request.as<fuse_getxattr_in>().size == 0)
    add({request.node(), 0, request.header.pid});
}

void Rollbacks::forget(const Request& release) {
  const InodeId inode = release.node();
  hints_.erase({inode, release.as<fuse_release_in>().fh, 0});
  if (release.is_resent()) return;  // its handle may be closed already, and the last one another
  const std::optional<client::OpenFileState> file = hints_.empty() ? std::nullopt : client_.open_file(inode);
  if (file && file->handles == 1)
    hints_.erase(hints_.lower_bound({inode, 0, 0}), hints_.lower_bound({inode, 1, 0}));
}

void Rollbacks::answer(u64 unique, bool has_failed) {
  const auto request = under_way_.extract(unique);
  if (!request) return;
  const auto& [inode, thread, is_write] = request.mapped();
  if (!is_write)
    hints_.erase({inode, 0, thread});
  else if (has_failed)
    kernel_.note_failed_write(inode);
}

void Rollbacks::add(const KernelState::RollbackHint& hint) {
  const auto [at, is_new] = hints_.try_emplace(hint);
  if (is_new && records_ != nullptr)
    at->second = records_->put(client::RecordKind::rollback_hint, wire::encode(hint));
}

void Rollbacks::note_flags(InodeId inode, u64 handle, u32 flags) {
  if ((flags & O_DIRECT) != 0 && (flags & O_ACCMODE) != O_RDONLY &&
      !client_.is_direct(client::HandleId{handle}))
    add({inode, handle, 0});
}

// With the kernel's writeback cache, a program's truncation also sets the mtime.
bool Rollbacks::may_be_rollback(const Request& setattr) const {
  constexpr u32 kTruncation = FATTR_SIZE | FATTR_FH;
  const auto in = setattr.as<fuse_setattr_in>();
  if ((in.valid & (kTruncation | FATTR_MTIME)) != kTruncation) return false;
  const KernelInode* const known = kernel_.find(setattr.node());
  if (known != nullptr && in.size < known->size.floor_of(setattr.header.pid)) return false;
  if (client_.is_direct(client::HandleId{in.fh}))
    return !hints_.contains({setattr.node(), 0, setattr.header.pid});
  return hints_.contains({setattr.node(), in.fh, 0});
}

}  // namespace claudefs::access::fuse::detail
