// Reads and changes the write protection of a file or directory: meta/retention.h.
#pragma once

#include "client/file_system.h"
#include "meta/retention.h"

namespace claudefs::client {

inline runtime::Task<Result<meta::RetentionStatus>> get_retention(FileSystem& files, InodeId inode) {
  const Buffer status = co_await files.get_xattr(inode, meta::kRetentionXattr);
  co_return wire::decode<meta::RetentionStatus>(status);
}

// Earlier writes of all clients are committed first.
inline runtime::Task<Result<void>> set_retention(FileSystem& files, InodeId inode,
                                                 const meta::RetentionChange& change, Caller caller = {}) {
  return files.set_xattr(inode, meta::kRetentionXattr, wire::encode(change), meta::XattrMode::set,
                         std::move(caller));
}

}  // namespace claudefs::client
