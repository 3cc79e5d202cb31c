// Which file content must be in the object store for a backup to be complete: docs/architecture/tier.md,
// "Required data". Kinds are on the wire: never renumber.
#pragma once

#include <string>
#include <vector>

#include "meta/levels.h"
#include "meta/shard_service.h"
#include "meta/tier_policy.h"

namespace claudefs::meta {

// To the chunks' shards; registered by data/. From now on they must be in the store, wherever they move.
struct RequireChunks {
  static constexpr u16 kKind = 0x0470;
  using Reply = Nothing;
  std::vector<codec::ChunkHash> hashes;
  bool for_upload = false;  // their segment is being uploaded; no backup relies on them yet
  static auto fields(auto& self) { return field_list(self.hashes, self.for_upload); }
};
void require_chunks(ApplyContext& context, const std::vector<codec::ChunkHash>& hashes,
                    bool for_upload = false);

// The scan that requires the chunks which a shard's files had before their volume got tier=cache.
struct ContentScan {
  bool pending = false;
  std::vector<VolumeId> volumes;  // of the pending or the last scan
  bool after_upgrade = false;     // it covers all volumes, because lower levels required nothing
  u64 round = 0;                  // grows whenever it starts again
  std::string cursor;
  Hlc finished{};
  static auto fields(auto& self) {
    return field_list(self.pending, self.volumes, self.after_upgrade, self.round, self.cursor, self.finished);
  }
};
ContentScan content_scan_of(const ReadContext& state);
// A change that moves extents within a file may put them behind the cursor.
bool is_being_scanned(const ReadContext& state, VolumeId volume);
struct ContinueContentScan {  // command of the leader: one page. Ignored if the scan has started again
  static constexpr u16 kKind = 0x0471;
  using Reply = Nothing;
  u64 round = 0;
  static auto fields(auto& self) { return field_list(self.round); }
};
runtime::Task<void> run_content_scan(ShardService* service, ShardId shard);  // a leader task

// Call it before the new policy is stored.
void note_tier_change(ApplyContext& context, VolumeId volume, TierUse to);
// When the volume last had tier=cache. Segments that it was granted until then stay required.
Hlc last_cached_at(const ReadContext& state, VolumeId volume);
// When it last changed to tier=off, which stops the uploads that a backup may be waiting for.
Hlc turned_off_at(const ReadContext& state, VolumeId volume);
// False only if no backup has its moment between `since` and this command.
bool may_have_backup_since(const ApplyContext& context, Hlc since);

// The chunks of files and snapshots in volumes with tier=cache.
struct ListRequiredChunks {  // query
  static constexpr u16 kKind = 0x0472;
  struct Reply {
    struct Row {
      InodeId inode{};  // 0: only snapshots have it
      VolumeId volume{};
      codec::ChunkHash hash;
      static auto fields(auto& self) { return field_list(self.inode, self.volume, self.hash); }
    };
    std::vector<Row> rows;
    std::string next;  // empty: this is the last page
    static auto fields(auto& self) { return field_list(self.rows, self.next); }
  };
  std::string from;
  static auto fields(auto& self) { return field_list(self.from); }
};

// Returns when the messages that these shards have sent so far are applied. Errors: timed_out, the router's.
runtime::Task<Result<void>> wait_for_delivery(ShardService* service, std::vector<ShardId> shards,
                                              runtime::Instant deadline);

}  // namespace claudefs::meta
