// What the tasks of the cold tier share.
#pragma once

#include "data/backup.h"
#include "data/detail/background/background.h"
#include "data/detail/tier/records.h"
#include "data/node_service.h"
#include "net/certificates.h"

namespace claudefs::data {

struct ColdStore {
  ObjectStoreNow now;
  TierPace pace;
  net::ClusterId cluster{};
  // The newest backup of each shard that this node leads. From level 5 on, it follows the shard's row. Below,
  // only a node that has led the shard since the backup began knows it.
  struct Backup {
    Hlc at{};
    // Set by the first request for its content, when all requirements from before `at` have arrived.
    std::optional<Hlc> required_by = {};
    std::vector<BackupGap> gaps = {};
  };
  mutable std::map<ShardId, Backup> backups = {};
  runtime::Task<void> load_backup(Background* background, ShardId shard) const;
  // Lets the reclaimer free what only that backup needs.
  runtime::Task<void> abandon_backup(Background* background, ShardId shard) const;

  Hlc backup_at(ShardId shard) const;  // 0: there is none
  // True if that backup may refer to a segment in which nothing lives now.
  bool backup_may_need(const Background& background, const SegmentRecord& record) const;
  // Such a segment must not be reclaimed before it is uploaded.
  bool keeps_for_backup(const Background& background, const SegmentRecord& record) const;

  // The object store, if this shard may use it already.
  std::shared_ptr<objects::ObjectStore> of(const Background& background, ShardId shard) const;
  // Content does not move out of a segment that is about to be stored. A copy of the metadata may name it
  // there, and if the cluster is lost, the object is all that there is.
  bool awaits_upload(const Background& background, const SegmentRecord& record) const;
  bool is_room_short(const Background& background) const;  // segments are to leave flash
};

// Comes before the store is changed, or trusted with the only copy. Errors: see ConfirmStoreOwner.
runtime::Task<Result<void>> confirm_store_owner(cluster::Router* router);

}  // namespace claudefs::data
