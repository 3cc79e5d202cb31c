// Volumes: trees in one cluster that have roots of their own. docs/volumes.md. Their records are in shard 0;
// each root is a directory without a parent, in a shard by hash. Kinds are on the wire: never renumber.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "codec/compress.h"
#include "meta/operations.h"

namespace claudefs::meta {

inline constexpr const char* kDefaultVolumeName = "default";
inline constexpr u32 kTrashOfCluster = ~u32{0};   // for as long as the cluster's policy says
inline constexpr u32 kTrashHoursMost = 24 * 366;  // the longest time that a volume may set

// Stored: never renumber.
enum class VolumeState : u8 { active = 0, deleting = 1 };
// Which volumes share stored chunks. Stored: never renumber.
enum class Dedupe : u8 {
  cluster = 0,  // with all other volumes of this kind
  volume = 1,   // with no other volume: it has a key of its own
  off = 2,      // a key of its own, and clients store unique chunks; level 3
};
inline const char* dedupe_name(Dedupe dedupe) {
  return dedupe == Dedupe::cluster ? "cluster" : dedupe == Dedupe::volume ? "volume" : "off";
}
// When a change of names or attributes is durable. docs/limits.md. Stored: never renumber.
enum class NameSync : u8 {
  sync = 0,  // when its call returns
  fast = 1,  // soon after, in the order of the calls, or when fsync returns
};
// The answer to names=fast while nodes of an older release may have to read it (meta/level.h).
inline constexpr const char* kNamesNeedUpgrade =
    "names=fast does not work yet: the cluster's upgrade is not finished, or the cluster is new and its "
    "nodes are still coming: `claudefs cluster upgrade` says what it waits for";
// The policies that were added later. Formats grow only at their end, so these come last in whatever contains
// a volume.
struct DataPolicy {
  Dedupe dedupe = Dedupe::cluster;  // cannot change, because the names of stored chunks depend on it
  bool encrypt = true;
  bool operator==(const DataPolicy&) const = default;
  static auto fields(auto& self) { return field_list(self.dedupe, self.encrypt); }
};
// How a volume's clients write, and what happens to what they remove. Clients follow a change within seconds;
// data that is stored already stays as it is.
struct VolumePolicy {
  codec::Compression compression;
  u32 trash_hours = kTrashOfCluster;  // how long removed files are kept; 0: not at all
  // These are not among the fields: see DataPolicy.
  DataPolicy data;
  NameSync names = NameSync::sync;  // of mounts that do not choose themselves
  static auto fields(auto& self) { return field_list(self.compression, self.trash_hours); }
};
struct PolicyChange {  // changes the fields that are set
  std::optional<codec::Compression> compression;
  std::optional<u32> trash_hours;
  // These come last in whatever contains a change.
  std::optional<Dedupe> dedupe;
  std::optional<bool> encrypt;
  std::optional<NameSync> names;
  bool cache = false;  // only for a new volume: meta/cache.h
  static auto fields(auto& self) { return field_list(self.compression, self.trash_hours); }
};
struct Volume {
  VolumeId id{};
  std::string name;
  InodeId root{};
  Time created;
  VolumeState state = VolumeState::active;
  std::vector<ShardId> holding;  // of a deleted volume: shards that still have something of it
  VolumePolicy policy;
  u64 version = 1;  // of the policy: grows with each change
  static auto fields(auto& self) {
    return join_fields(fields_inside(self), field_list(self.policy.data, self.policy.names));
  }
  static auto fields_inside(auto& self) {
    return field_list(self.id, self.name, self.root, self.created, self.state, self.holding, self.policy,
                      self.version);
  }
};
// A volume inside another struct cannot grow, so its later policies are stored apart.
struct VolumeInside : Volume {
  VolumeInside() = default;
  explicit VolumeInside(Volume volume) : Volume(std::move(volume)) {}
  static auto fields(auto& self) { return Volume::fields_inside(self); }
};

// --- to shard 0 ---

struct ListVolumesReply {
  std::vector<VolumeInside> volumes;  // by id, with those that are being deleted
  std::vector<DataPolicy> data;       // one for each volume
  std::vector<NameSync> names;        // one for each volume; none from servers of an older release
  static auto fields(auto& self) { return field_list(self.volumes, self.data, self.names); }

  ListVolumesReply() = default;
  explicit ListVolumesReply(std::vector<Volume> all) {
    for (Volume& volume : all) {
      data.push_back(volume.policy.data);
      names.push_back(volume.policy.names);
      volumes.emplace_back(std::move(volume));
    }
  }
  std::vector<Volume> whole() const {
    std::vector<Volume> out(volumes.begin(), volumes.end());
    for (std::size_t i = 0; i < out.size() && i < data.size(); ++i) out[i].policy.data = data[i];
    for (std::size_t i = 0; i < out.size() && i < names.size(); ++i) out[i].policy.names = names[i];
    return out;
  }
};
struct ListVolumes {  // query
  static constexpr u16 kKind = 0x01a0;
  using Reply = ListVolumesReply;
  static auto fields(auto&) { return field_list(); }
};
struct FindVolume {  // query: an active volume. not_found, with a list of the names that exist
  static constexpr u16 kKind = 0x01a1;
  using Reply = Volume;
  std::string name;
  static auto fields(auto& self) { return field_list(self.name); }
};
// Spans shards. exists, invalid_argument (the name), unsupported (names=fast before the upgrade is finished)
struct CreateVolume {
  static constexpr u16 kKind = 0x01a2;
  using Reply = Volume;
  std::string name;  // 1 to 63 of a-z 0-9 . _ -, the first a letter or digit
  PolicyChange policy;
  static auto fields(auto& self) {
    return field_list(self.name, self.policy, self.policy.dedupe, self.policy.encrypt, self.policy.names,
                      self.policy.cache);
  }
};
// not_found, invalid_argument, not_permitted (another dedupe domain), unsupported (as above)
struct SetVolume {
  static constexpr u16 kKind = 0x01a7;
  using Reply = Volume;
  std::string name;
  PolicyChange policy;
  static auto fields(auto& self) {
    return field_list(self.name, self.policy, self.policy.dedupe, self.policy.encrypt, self.policy.names);
  }
};
// The volume's content is deleted in the background. Deleting a volume twice is no error. not_found,
// not_empty, not_permitted (the default volume)
struct DeleteVolume {  // spans shards
  static constexpr u16 kKind = 0x01a3;
  using Reply = Volume;
  std::string name;
  bool purge = false;  // even if it is not empty
  static auto fields(auto& self) { return field_list(self.name, self.purge); }
};
struct VolumeGone {  // from a shard to shard 0: nothing of the deleted volume is left in the shard
  static constexpr u16 kKind = 0x01a5;
  using Reply = Nothing;
  VolumeId volume{};
  ShardId shard{};
  static auto fields(auto& self) { return field_list(self.volume, self.shard); }
};

// --- to every shard ---

struct TellVolume {  // from shard 0
  static constexpr u16 kKind = 0x01a4;
  using Reply = Nothing;
  VolumeId volume{};
  bool deleted = false;               // from here on nothing may be made in it
  u32 trash_hours = kTrashOfCluster;  // its policy
  static auto fields(auto& self) { return field_list(self.volume, self.deleted, self.trash_hours); }
};
struct PurgeVolumeReply {
  bool more = false;  // ask again for the same
  static auto fields(auto& self) { return field_list(self.more); }
};
struct PurgeVolume {  // proposed by a leader: deletes some of what is left of a deleted volume
  static constexpr u16 kKind = 0x01a6;
  using Reply = PurgeVolumeReply;
  VolumeId volume{};
  std::vector<InodeId> inodes;
  struct Row {  // of the trash
    Hlc removed{};
    InodeId inode{};
    static auto fields(auto& self) { return field_list(self.removed, self.inode); }
  };
  std::vector<Row> removed_directories;
  bool nothing_left = false;  // tells shard 0
  static auto fields(auto& self) {
    return field_list(self.volume, self.inodes, self.removed_directories, self.nothing_left);
  }
};

}  // namespace claudefs::meta
