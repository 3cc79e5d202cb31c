// Notes when each aspect of an inode last changed, and keeps each inode once in a queue by that order. Rows:
// docs/formats/sites.md.
#pragma once

#include "meta/detail/keys.h"
#include "meta/detail/overlay.h"
#include "meta/operation_table.h"
#include "meta/replica.h"

namespace claudefs::meta::replica {

// Stored: never renumber.
enum class Section : char { head = 'h', queue = 'q', record = 'r', staging = 's', tracking = 't' };

inline Key key_of(VolumeId volume, Section section) {
  Key key(Table::replica);
  key.be64(volume.value).text(std::string(1, static_cast<char>(section)));
  return key;
}
inline std::string head_key(VolumeId volume) { return key_of(volume, Section::head).take(); }
inline std::string queue_key(VolumeId volume, u64 sequence) {
  return key_of(volume, Section::queue).be64(sequence).take();
}
inline std::string record_key(VolumeId volume, ObjectId id) {
  return key_of(volume, Section::record).be64(id.high).be64(id.low).take();
}
inline std::string tracking_key(VolumeId volume, LocalId local) {
  const u64 born = static_cast<u64>(local.born.seconds) * 1'000'000'000 + local.born.nanoseconds;
  return key_of(volume, Section::tracking).be64(local.inode.value).be64(born).take();
}

struct Head {
  SessionId agent{};
  bool active = false, read_only = false;
  u64 queue_end = 0;
  std::optional<InodeId> scan_from = InodeId{};  // nothing: all existing inodes are queued
  static auto fields(auto& self) {
    return field_list(self.agent, self.active, self.read_only, self.queue_end, self.scan_from);
  }
};

Result<Head> active_head(const ReadContext& state, VolumeId volume);
Tracking load_tracking(const ReadContext& state, VolumeId volume, LocalId local);
// Moves the inode to the end of the queue. The caller stores `head`.
void enqueue(ApplyContext& context, VolumeId volume, Head& head, LocalId local, Tracking tracking);
void forget_tracking(ApplyContext& context, VolumeId volume, LocalId local);
void abandon_staging(ApplyContext& context, const std::string& row);

// After a command, for the rows that it changed since `mark`.
void track_changes(ApplyContext& context, const Overlay& overlay, std::size_t mark,
                   std::vector<InodeId> renamed);

// Errors: read_only.
Result<void> check_writable(const ReadContext& state, const OperationTable& table,
                            const cluster::ShardRequest& request);

}  // namespace claudefs::meta::replica
