// Decides which inodes this client should hold alone, from what it has seen of them. To get one costs a
// request or more, and every other client that wants it has to wait for its return.
#pragma once

#include "base/lru.h"
#include "meta/types.h"
#include "runtime/env.h"

namespace claudefs::client {

class WorthHolding {
 public:
  explicit WorthHolding(runtime::Env& env) : env_(env) {}

  // True if this client has changed the inode often enough, and nobody else wanted it lately.
  bool pays(InodeId inode);
  bool is_left_to_others(InodeId inode);  // because they wanted it lately
  // For a directory, all of whose entries must be read first. True uses up its changes.
  bool pays_to_list(const meta::Inode& directory);
  // For a file whose locks this client wants to grant itself. Other clients would lose its cached pages. So
  // unless it is small, this is true only after many locks, and each time after four times as many.
  // `attributes` may be null.
  bool pays_to_recall(InodeId file, const meta::Inode* attributes);

  // This client has changed the inode.
  void changed(InodeId inode, u32 times = 1);
  void made(InodeId directory);          // by this client, so it will change more there
  void leave_to_others(InodeId inode);   // for a while
  void wanted_to_look(InodeId inode);    // another client looks at what was held here
  void wanted_to_change(InodeId inode);  // another client changes it
  // For a split or merge, after so many changes here. These pay for listing the ranges that come of it.
  void taken_by_servers(InodeId directory, u32 changes);
  bool knows(InodeId inode) { return past_.find(inode) != nullptr; }
  void clear() { past_.clear(); }

 private:
  struct Past {
    u32 changes = 0;
    u32 recall_at = 256;  // changes
    u64 entries = 0;
    runtime::Instant not_before{};
    runtime::Duration pause{};  // how long it was left to others last time
  };
  Past& past(InodeId inode);

  runtime::Env& env_;
  Lru<InodeId, Past> past_{4096};
  u64 paid_entries_ = 0;  // may be listed in any directory
};

}  // namespace claudefs::client
