// One committed change, as the change feed stores it: docs/architecture/changes.md.
#pragma once

#include <map>
#include <optional>

#include "meta/types.h"

namespace claudefs::meta {

// Stored: never renumber.
enum class EventKind : u8 {
  created,
  linked,
  removed,
  renamed,
  exchanged,
  written,
  attributes,
  open_read,
  open_write
};
constexpr bool is_open_event(EventKind kind) {
  return kind == EventKind::open_read || kind == EventKind::open_write;
}

struct EntryName {
  InodeId directory{};  // never a fragment
  std::string name;
  auto operator<=>(const EntryName&) const = default;
  static auto fields(auto& self) { return field_list(self.directory, self.name); }
};

struct FeedEvent {
  EventKind kind = EventKind::created;
  VolumeId volume{};
  InodeId inode{};
  FileType type = FileType::none;
  std::optional<u32> uid;  // older clients do not say who wrote
  EntryName from, to;      // the names that the inode loses and gets
  InodeId replaced{};      // had the name `to`
  InodeId whiteout{};      // gets the name `from`
  u64 size = 0;            // after a write
  static auto fields(auto& self) {
    return field_list(self.kind, self.volume, self.inode, self.type, self.uid, self.from, self.to,
                      self.replaced, self.whiteout, self.size);
  }
};

// By the index of the step in its batch.
using StepEvents = std::map<u32, std::vector<FeedEvent>>;

inline FeedEvent inode_event(EventKind kind, const Inode& inode, std::optional<u32> uid) {
  return {.kind = kind,
          .volume = inode.volume,
          .inode = inode.id,
          .type = inode.type,
          .uid = uid,
          .size = kind == EventKind::written ? inode.size : 0};
}

inline FeedEvent entry_event(EventKind kind, const Inode& parent, Dentry entry, u32 uid) {
  FeedEvent event{
      .kind = kind, .volume = parent.volume, .inode = entry.inode, .type = entry.type, .uid = uid};
  EntryName& name = kind == EventKind::removed ? event.from : event.to;
  name = {directory_of(parent), std::move(entry.name)};
  return event;
}

}  // namespace claudefs::meta
