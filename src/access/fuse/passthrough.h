// FUSE passthrough: the kernel reads local copies of files by itself. docs/architecture/passthrough.md
#pragma once

#include <map>
#include <string>

#include "client/types.h"
#include "net/certificates.h"
#include "runtime/task.h"

namespace claudefs::access::fuse {

// The system calls of passthrough. Names are relative to the cache directory.
class BackingFiles {
 public:
  struct Backing {
    u32 id = 0;
    u64 stamp = 0;  // changes when the file is modified or replaced
  };
  virtual ~BackingFiles() = default;
  // Returns a private directory whose files the kernel accepts. Errors: busy (another process has it).
  virtual runtime::Task<Result<std::string>> acquire_directory() = 0;
  virtual runtime::Task<Result<Backing>> open(std::string name) = 0;
  virtual void close(u32 id) = 0;
  virtual void report(const Result<void>& state) = 0;  // whether passthrough works, or why not
};

struct PassthroughOptions {
  BackingFiles* files = nullptr;  // outlives the session; null: no passthrough
  net::ClusterId cluster{};
  u64 max_bytes = 0;
  bool close_to_open = false;  // also for files that can change
};

struct PassthroughStats {
  bool on = false;
  u64 used_bytes = 0, files = 0;
  u64 opens = 0, misses = 0, copied_bytes = 0, evicted = 0, skipped = 0, damaged = 0;  // totals
};

// Identifies one version of a file: docs/formats/file-cache.md.
struct CopyKey {
  u64 file = 0, version_high = 0, version_low = 0, size = 0;
  auto operator<=>(const CopyKey&) const = default;
  static auto fields(auto& self) {
    return field_list(self.file, self.version_high, self.version_low, self.size);
  }
};

// What the kernel has open. A handover passes it on.
struct PassthroughState {
  struct Node {
    u64 opens = 0;
    u32 backing = 0;  // 0: its opens do not use passthrough
    CopyKey key;
    static auto fields(auto& self) { return field_list(self.opens, self.backing, self.key); }
  };
  std::map<u64, Node> nodes;
  std::map<client::HandleId, u64> node_of_handle;
  std::map<InodeId, u64> current_node;  // where it has differed from the inode ID
  static auto fields(auto& self) { return field_list(self.nodes, self.node_of_handle, self.current_node); }
};

}  // namespace claudefs::access::fuse
