// The answer of a handler.
#pragma once

#include <linux/fuse.h>

#include <optional>
#include <type_traits>
#include <vector>

#include "access/fuse/kernel/directory_places.h"
#include "access/fuse/kernel/inode.h"
#include "base/buffer.h"
#include "base/ids.h"
#include "client/types.h"

namespace claudefs::access::fuse::detail {

struct Reply {
  std::vector<Buffer> pieces;  // after the out header
  int error = 0;               // an errno for which there is no Errc; then `pieces` is empty
  bool silent = false;         // the kernel expects no answer
  bool bulk = false;           // another thread may copy it, so later replies and notices may overtake it

  // What the kernel will hold when it has the answer. It is taken back if the answer cannot be given any
  // more.
  std::vector<InodeId> looked_up;
  struct Attributes {
    InodeId inode{};
    u32 flags = 0;  // meta::InodeFlag
    Ownership ownership;
    std::optional<u64> file_size;  // of a regular file
  };
  std::vector<Attributes> attributes;
  struct Name {
    Place place;
    InodeId inode{};
    runtime::Duration valid{0};
    bool is_directory = false;
  };
  std::vector<Name> names;
  std::vector<std::pair<InodeId, Place>> directories;  // directories in the answer, with their names
  std::vector<client::Inode> told;                     // directories whose attributes are in the answer
  client::HandleId opened_file{};
  InodeId opened_inode{};
  client::HandleId opened_directory{};

  void tells(const client::Inode& inode) {
    attributes.push_back({inode.id, inode.flags, Ownership::of(inode)});
    if (inode.type == client::FileType::regular) attributes.back().file_size = inode.size;
    if (inode.type == client::FileType::directory) told.push_back(inode);
  }
  void tells_name(Place place, const client::Inode& inode, const fuse_entry_out& entry) {
    const bool is_directory = inode.type == client::FileType::directory;
    if (is_directory) directories.emplace_back(inode.id, place);
    const runtime::Duration valid =
        std::chrono::seconds(entry.entry_valid) + std::chrono::nanoseconds(entry.entry_valid_nsec);
    names.push_back({std::move(place), inode.id, valid, is_directory});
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
