// The answer of a handler.
#pragma once

#include <memory>
#include <type_traits>
#include <vector>

#include "access/fuse/detail/directory_places.h"
#include "base/buffer.h"
#include "base/ids.h"
#include "client/types.h"

namespace claudefs::access::fuse::detail {

struct Reply {
  std::vector<Buffer> pieces;  // after the out header
  int error = 0;               // an errno for which there is no Errc; then `pieces` is empty
  bool silent = false;         // the kernel expects no answer

  // What the kernel will hold when it has the answer. It is taken back if the answer cannot be given any
  // more.
  std::vector<InodeId> looked_up;
  std::vector<std::pair<InodeId, u32>> flags;          // meta::InodeFlag of inodes in the answer
  std::vector<std::pair<InodeId, Place>> directories;  // directories in the answer, with their names
  std::vector<client::Inode> told;                     // directories whose attributes are in the answer
  client::HandleId opened_file{};
  client::HandleId opened_directory{};
  std::shared_ptr<void>
      question;  // FileSystem::kernel_waits_for: it lasts until the kernel has taken the answer

  void tells(const client::Inode& inode) {
    flags.emplace_back(inode.id, inode.flags);
    if (inode.type == client::FileType::directory) told.push_back(inode);
  }
  static Reply with_error(int number) {
    Reply reply;
    reply.error = number;
    return reply;
  }
  template <class T>
  static Reply of(const T& answer) {
    Reply reply;
    reply.add(answer);
    return reply;
  }
  template <class T>
  void add(const T& answer) {
    static_assert(std::is_trivially_copyable_v<T>);
    pieces.push_back(Buffer::copy_of(ByteSpan(reinterpret_cast<const std::byte*>(&answer), sizeof(answer))));
  }
};

}  // namespace claudefs::access::fuse::detail
