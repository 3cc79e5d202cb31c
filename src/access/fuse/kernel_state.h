// What a session knows of the kernel, as a successor assembles it from the records:
// docs/formats/mount-state.md.
#pragma once

#include <string>
#include <vector>

#include "access/fuse/kernel/page_origins.h"
#include "access/fuse/passthrough.h"
#include "base/buffer.h"
#include "wire/codec.h"

namespace claudefs::access::fuse {

struct KernelState {
  struct Known {
    InodeId inode{};
    u64 count = 0;  // how often the kernel must forget it
    static auto fields(auto& self) { return field_list(self.inode, self.count); }
  };
  struct Directory {  // where the kernel has it in its tree
    InodeId inode{};
    InodeId parent{};
    std::string name;
    static auto fields(auto& self) { return field_list(self.inode, self.parent, self.name); }
  };
  // Either a cached handle that has O_DIRECT, or, with handle 0, a thread that has announced a truncation.
  struct RollbackHint {
    InodeId inode{};
    u64 handle = 0;
    u32 thread = 0;
    auto operator<=>(const RollbackHint&) const = default;
    static auto fields(auto& self) { return field_list(self.inode, self.handle, self.thread); }
  };
  struct WrittenFile {
    InodeId inode{};
    u64 floor = 0;  // KernelSize::floor()
    std::vector<PageOrigins::Piece> origins = {};
    static auto fields(auto& self) { return field_list(self.inode, self.floor, self.origins); }
  };
  Buffer init;  // the kernel's first request: what it can do
  std::vector<Known> known{};
  std::vector<Directory> directories{};
  std::vector<Buffer> waiting{};  // requests that were read, but not answered
  PassthroughState passthrough{};
  std::vector<RollbackHint> rollback_hints{};
  std::vector<WrittenFile> written{};
  bool maps_direct_descriptors = false;  // releases up to 0.4.0 did not agree on that
  static auto fields(auto& self) { return field_list(self.init, self.known, self.directories, self.waiting); }
};

}  // namespace claudefs::access::fuse
