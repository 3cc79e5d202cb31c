// The owner and mode of each inode as the kernel last got them, which is what its permission checks use.
#pragma once

#include <optional>

#include "base/id_map.h"
#include "client/kernel_caches.h"
#include "runtime/env.h"

namespace claudefs::access::fuse::detail {

using client::Ownership;

class CachedOwners {
 public:
  explicit CachedOwners(runtime::Env& env) : env_(env) {}

  // `thread` gets the reply.
  void set(InodeId inode, const Ownership& ownership, u32 thread) {
    const auto [at, is_new] = rows_.try_emplace(inode);
    Row& row = at->second;
    if (!is_new && row.ownership.uid != ownership.uid) {
      row.unsettled_until = env_.now() + std::chrono::seconds(2);
      row.thread = thread;
    }
    if (!is_new && row.expected != ownership) row.changing_until = env_.now() + std::chrono::seconds(1);
    row.last_thread = thread;
    row.ownership = row.expected = ownership;
  }
  // Call this before the reply to a SETATTR, which Linux never ignores.
  void note_local_change(const client::Inode& inode) {
    if (const auto at = rows_.find(inode.id); at != rows_.end()) at->second.expected = Ownership::of(inode);
  }
  bool is_unexpected(const client::Inode& inode) const {
    const auto at = rows_.find(inode.id);
    return at != rows_.end() && at->second.expected != Ownership::of(inode);
  }
  // True until the kernel can be assumed to have applied a reply with this inode's new permissions.
  bool is_changing(const client::Inode& inode) const {
    const auto at = rows_.find(inode.id);
    return at != rows_.end() &&
           (at->second.expected != Ownership::of(inode) || env_.now() < at->second.changing_until);
  }
  std::optional<Ownership> find(InodeId inode) const {
    const auto at = rows_.find(inode);
    return at == rows_.end() ? std::nullopt : std::optional(at->second.ownership);
  }
  // For a request of `thread`, which proves that Linux has processed the earlier replies to that thread.
  std::optional<Ownership> processed_by(InodeId inode, u32 thread) const {
    const auto at = rows_.find(inode);
    if (at == rows_.end() || thread == 0 || at->second.last_thread != thread) return std::nullopt;
    return at->second.ownership;
  }
  // If the kernel has only just learned of a new owner, returns the thread that did. A request of another
  // thread may have been checked against the previous owner.
  std::optional<u32> change_seen_by(InodeId inode) const {
    const auto at = rows_.find(inode);
    if (at == rows_.end() || env_.now() >= at->second.unsettled_until) return std::nullopt;
    return at->second.thread;
  }
  // Call this for a request that holds the inode's lock: later ones are checked after it.
  void settle(InodeId inode) {
    if (const auto at = rows_.find(inode); at != rows_.end()) at->second.unsettled_until = {};
  }
  void forget(InodeId inode) { rows_.erase(inode); }

 private:
  struct Row {
    Ownership ownership;
    Ownership expected;  // in the next reply, unless another mount has changed it
    u32 thread = 0;
    u32 last_thread = 0;
    runtime::Instant unsettled_until{};
    runtime::Instant changing_until{};
  };
  runtime::Env& env_;
  IdMap<InodeId, Row> rows_;
};

}  // namespace claudefs::access::fuse::detail
