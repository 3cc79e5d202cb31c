// Keys and values of Table::retention: docs/formats/retention.md.
#pragma once

#include "meta/context.h"
#include "meta/retention.h"

namespace claudefs::meta::retention {

// What is retained: a file or a snapshot.
struct Subject {
  VolumeId volume{};
  SnapshotId snapshot{};
  InodeId inode{};
  static auto fields(auto& self) { return field_list(self.volume, self.snapshot, self.inode); }
};
inline Subject subject_of(const Inode& inode) { return {inode.volume, {}, inode.id}; }
inline Subject subject_of(SnapshotRef ref) { return {ref.volume, ref.id, {}}; }

// A new file that waits for its volume's default retention.
struct Candidate {
  i64 due = 0;  // seconds since 1970
  InodeId inode{};
  bool is_open = false;  // as the leader knows; not stored
  static auto fields(auto& self) { return field_list(self.due, self.inode, self.is_open); }
};

// Proposed by a leader: moves the retention clock on, ends periods, and applies defaults.
struct AdvanceRetention {
  static constexpr u16 kKind = 0x00e3;
  using Reply = Nothing;
  u64 clock_ms = 0;
  std::vector<Subject> expiring;
  std::vector<Candidate> candidates;
  static auto fields(auto& self) { return field_list(self.clock_ms, self.expiring, self.candidates); }
};

u64 stored_clock(const ReadContext& state);
u64 advance_clock(ApplyContext& context, u64 reading_ms);  // returns the clock, which never goes back

std::string volume_lock(VolumeId volume);  // held while its policy changes
VolumeRetention load_volume_row(const ReadContext& state, VolumeId volume);
void store_volume_row(ApplyContext& context, VolumeId volume, const VolumeRetention& row);
std::map<VolumeId, VolumeRetention> all_volume_rows(const ReadContext& state);

// An empty Retention has no row.
Retention load_retention(const ReadContext& state, Subject subject);
// Keeps the index of deadlines and the volume's counts. The caller keeps the inode's flags.
void store_retention(ApplyContext& context, Subject subject, const Retention& after);
std::map<SnapshotId, Retention> retained_snapshots(const ReadContext& state, VolumeId volume);
// Earliest first.
std::vector<Subject> expiring_by(const ReadContext& state, u64 clock_ms, std::size_t max);

// Call it when a file gets its first name.
void queue_for_default(ApplyContext& context, const Inode& file);
void put_candidate(ApplyContext& context, Candidate candidate);
bool take_candidate(ApplyContext& context, Candidate candidate);  // false: it is not queued
std::vector<Candidate> candidates_due_by(const ReadContext& state, i64 now, std::size_t max);

}  // namespace claudefs::meta::retention
