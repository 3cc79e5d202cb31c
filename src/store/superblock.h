// Identifies one directory or raw device with a node's data: cluster, node, device, format version. It is
// written when the directory is formatted, and checked at every start. So a directory of another node,
// cluster or version is refused with a clear error. store/devices.h uses it, and knows how the directories of
// a node belong together. Format: docs/formats/superblock.md, and device.md for raw devices.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "base/fields.h"
#include "base/ids.h"
#include "base/result.h"
#include "runtime/env.h"

namespace claudefs::store {

// Stored: never renumber, only append.
enum class DeviceClass : u8 {
  data = 0,  // large: sealed shards; in a node with one device, everything
  fast = 1,  // small: journal, Raft log, metadata store
};
std::string_view name_of(DeviceClass device_class);

// Everything that a node stores is of one format; docs/formats/superblock.md lists them. This release reads
// all from 1 to this one.
inline constexpr u32 kNewestFormat = 5;

using DeviceId = std::array<std::byte, 16>;  // random; another one after each formatting

struct Superblock {
  static constexpr u8 kVersion = 2;
  std::array<std::byte, 16> cluster{};
  NodeId node{};
  DeviceId device{};
  u32 format = 1;  // of everything in the directory; a new one begins with 1, and the cluster raises it
  DeviceClass device_class = DeviceClass::data;
  std::optional<DeviceId> partner;  // the device that has what this one lacks; nothing: this one has all
  // Of the device with journal, Raft log and metadata: the node's further data disks. Not among fields(),
  // because the superblocks of other nodes must not change.
  std::vector<DeviceId> disks;
  static auto fields(auto& self) {
    return field_list(self.cluster, self.node, self.device, self.format, self.device_class, self.partner);
  }
  bool operator==(const Superblock&) const = default;
};

// Where one of a node's devices is: a directory, or a raw device (or a file in place of one).
struct DevicePath {
  DevicePath(std::string p, bool is_raw = false) : path(std::move(p)), raw(is_raw) {}
  std::string path;
  bool raw;
};

// The cluster and node to which the directories must belong.
struct Owner {
  std::array<std::byte, 16> cluster{};
  NodeId node{};              // 0: any, for look_for_superblock()
  u32 reads = kNewestFormat;  // directories of a later format are refused
};

struct FoundDirectory {
  std::optional<Superblock> superblock;
  // Other names in the directory, sorted; without those that may exist before the first formatting.
  std::vector<std::string> names;
};
// Looks into a directory (and makes it if it is missing), or at the head of a raw device. Errors:
// wrong_cluster, wrong_node, wrong_version, corrupt, not_permitted (not writable), invalid_argument (a raw
// device with something else on it), those of the disk.
runtime::Task<Result<FoundDirectory>> look_for_superblock(runtime::Env& env, DevicePath where, Owner owner);

// Writes the first superblock or replaces the old one. After a crash it is either there, whole and durable,
// or not at all.
runtime::Task<Result<void>> write_superblock(runtime::Env& env, DevicePath where, Superblock superblock);

// Checks that the superblock is still the one that was opened. If it is damaged, writes it again. Errors:
// corrupt (it was damaged and has been repaired), wrong_node (it belongs to another directory), those of the
// disk.
runtime::Task<Result<void>> verify_superblock(runtime::Env& env, DevicePath where, Superblock opened);

}  // namespace claudefs::store
