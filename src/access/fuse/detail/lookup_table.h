// How often the kernel was told of each inode: it holds an inode until it has forgotten it as many times.
// Also what the kernel was told about the inode's access control lists, so that a question for these needs no
// server.
#pragma once

#include <optional>

#include "base/id_map.h"
#include "base/ids.h"
#include "client/record_store.h"
#include "runtime/env.h"

namespace claudefs::access::fuse::detail {

class LookupTable {
 public:
  void record_in(client::RecordStore* records) { records_ = records; }  // may be null
  void add(InodeId inode) { ++entry_of(inode).count; }
  // Returns true if the kernel no longer holds the inode. If it forgets more often than it looked up, that
  // counts as all.
  bool forget(InodeId inode, u64 count) {
    auto at = known_.find(inode);
    if (at == known_.end()) return false;
    if (at->second.count > count) {
      at->second.count -= count;
      return false;
    }
    known_.erase(at);
    return true;
  }
  std::size_t size() const { return known_.size(); }
  template <class Visit>  // (inode, count)
  void for_each(Visit visit) const {
    for (const auto& [inode, known] : known_) visit(inode, known.count);
  }
  void restore(InodeId inode, u64 count) { entry_of(inode).count = count; }
  u64 count_of(InodeId inode) const {
    auto at = known_.find(inode);
    return at == known_.end() ? 0 : at->second.count;
  }

  // Notes the meta::InodeFlag that the kernel was told, valid until `until`. Only for inodes that the kernel
  // holds.
  void note_flags(InodeId inode, u32 flags, runtime::Instant until) {
    auto at = known_.find(inode);
    if (at == known_.end()) return;
    at->second.flags = flags;
    at->second.flags_until = until;
  }
  void forget_flags(InodeId inode) { note_flags(inode, 0, runtime::Instant{}); }
  std::optional<u32> flags_of(InodeId inode, runtime::Instant now) const {
    auto at = known_.find(inode);
    if (at == known_.end() || now >= at->second.flags_until) return std::nullopt;
    return at->second.flags;
  }

  void note_name(InodeId inode, u64 hash) {
    const auto at = known_.find(inode);
    if (at == known_.end()) return;
    Known& known = at->second;
    known.has_several_names |= known.name != 0 && known.name != hash;
    known.name = hash;
  }
  bool had_only_name(InodeId inode, u64 hash) const {
    const auto at = known_.find(inode);
    return at != known_.end() && at->second.name == hash && !at->second.has_several_names;
  }

  // The kernel numbers its requests in order, but several reactors may pass them on in another.
  void note_cached_read(InodeId inode, u64 request) {
    if (const auto at = known_.find(inode); at != known_.end())
      at->second.last_read = std::max(at->second.last_read, request);
  }
  bool is_overtaken_by_read(InodeId inode, u64 request) const {
    const auto at = known_.find(inode);
    return at != known_.end() && at->second.last_read > request;
  }

 private:
  struct Known {
    u64 count = 0;
    u32 flags = 0;
    bool has_several_names = false;
    runtime::Instant flags_until{};
    u64 name = 0;  // the hash of the last one
    u64 last_read = 0;
    client::Record record;
  };
  Known& entry_of(InodeId inode) {
    const auto [at, is_new] = known_.try_emplace(inode);
    if (is_new && records_ != nullptr)
      at->second.record = records_->put(client::RecordKind::known_inode, inode.value);
    return at->second;
  }

  client::RecordStore* records_ = nullptr;
  IdMap<InodeId, Known> known_;
};

}  // namespace claudefs::access::fuse::detail
