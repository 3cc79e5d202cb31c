// Records of volumes, and what each shard knows of them: docs/formats/metadata.md.
#pragma once

#include <optional>

#include "meta/shard_machine.h"
#include "meta/trash.h"
#include "meta/volumes.h"

namespace claudefs::meta {

// Stored under Table::volume_here: what shard 0 has told this shard of a volume.
struct VolumeHere {
  bool deleted = false;
  u32 trash_hours = kTrashOfCluster;
  static auto fields(auto& self) { return field_list(self.deleted, self.trash_hours); }
};

// These work in shard 0 only. The default volume exists without a record.
std::vector<Volume> list_volumes(const ReadContext& context);
// Several volumes may have had this name one after the other; returns the one that exists.
std::optional<Volume> find_volume(const ReadContext& context, std::string_view name);
std::optional<Volume> load_volume(const ReadContext& context, VolumeId id);
std::unexpected<Error> no_such_volume(const ReadContext& context, std::string_view name);
Result<void> check_volume_name(std::string_view name);
VolumeId next_volume(const ReadContext& context);

// Errors: invalid_argument.
Result<void> change_policy(const ReadContext& context, VolumePolicy& policy, const PolicyChange& change);
void tell_shards(ApplyContext& context, const Volume& volume);

// These work in any shard. True if what is removed from the volume goes to the trash.
bool keeps_removed(const ReadContext& context, VolumeId volume, const TrashPolicy& of_cluster);
// How long things stay in the trash: for one volume, and the shortest time of all volumes.
runtime::Duration time_in_trash(const ReadContext& context, VolumeId volume, const TrashPolicy& of_cluster);
runtime::Duration least_time_in_trash(const ReadContext& context, const TrashPolicy& of_cluster);
// In a deleted volume nothing may be made any more: check_volume_lives() returns stale.
bool is_deleted(const ReadContext& context, VolumeId volume);
Result<void> check_volume_lives(const ReadContext& context, VolumeId volume);
// Fails if an inode of one volume is to get a name in another.
Result<void> check_same_volume(VolumeId there, VolumeId here);

}  // namespace claudefs::meta
