#include "meta/retention/rows.h"

#include "meta/history/rows.h"
#include "meta/hlc.h"

namespace claudefs::meta::retention {
namespace {

// The byte after Table::retention. Stored: never renumber.
constexpr std::string_view kClockRow = "c", kVolumeRows = "v", kRecordRows = "r", kDeadlineRows = "e",
                           kCandidateRows = "p";

Key rows_of(std::string_view section) {
  Key key(Table::retention);
  key.text(section);
  return key;
}
std::string with_subject(Key key, Subject subject) {
  return key.be64(subject.volume.value).be64(subject.snapshot.value).be64(subject.inode.value).take();
}
Subject subject_at(std::string_view key, std::size_t at) {
  return {VolumeId{static_cast<u32>(number_in(key, at))}, SnapshotId{number_in(key, at + 8)},
          InodeId{number_in(key, at + 16)}};
}
std::string deadline_key(Subject subject, const Retention& record) {
  return with_subject(rows_of(kDeadlineRows).be64(record.deadline_ms), subject);
}
std::string volume_row_key(VolumeId volume) { return rows_of(kVolumeRows).be64(volume.value).take(); }
std::string candidate_key(Candidate candidate) {
  return rows_of(kCandidateRows).be64(static_cast<u64>(candidate.due)).be64(candidate.inode.value).take();
}

// The keys of a section that is ordered by a time, up to `last`.
std::vector<std::string> keys_through(const ReadContext& state, std::string_view section, u64 last,
                                      std::size_t max) {
  std::vector<std::string> keys;
  const std::string prefix = rows_of(section).take();
  state.scan(prefix, prefix, [&](std::string_view key, std::string_view) {
    if (number_in(key, 2) > last) return false;
    keys.emplace_back(key);
    return keys.size() < max;
  });
  return keys;
}

}  // namespace

u64 stored_clock(const ReadContext& state) {
  return state.load<NumberRecord>(rows_of(kClockRow).take()).value_or(NumberRecord{}).value;
}

u64 advance_clock(ApplyContext& context, u64 reading_ms) {
  const u64 clock = std::max(stored_clock(context), reading_ms);
  context.store(rows_of(kClockRow).take(), NumberRecord{clock});
  return clock;
}

std::string volume_lock(VolumeId volume) { return volume_row_key(volume).substr(1); }

VolumeRetention load_volume_row(const ReadContext& state, VolumeId volume) {
  return state.load<VolumeRetention>(volume_row_key(volume)).value_or(VolumeRetention{});
}

void store_volume_row(ApplyContext& context, VolumeId volume, const VolumeRetention& row) {
  row.policy.enabled ? context.store(volume_row_key(volume), row) : context.remove(volume_row_key(volume));
}

std::map<VolumeId, VolumeRetention> all_volume_rows(const ReadContext& state) {
  std::map<VolumeId, VolumeRetention> all;
  for (const auto& row : history::read_rows(state, rows_of(kVolumeRows).take(), history::kAllRows))
    all[history::volume_in(row.key)] = history::decode_row<VolumeRetention>(row.value);
  return all;
}

Retention load_retention(const ReadContext& state, Subject subject) {
  return state.load<Retention>(with_subject(rows_of(kRecordRows), subject)).value_or(Retention{});
}

void store_retention(ApplyContext& context, Subject subject, const Retention& after) {
  const Retention before = load_retention(context, subject);
  if (before == after) return;
  if (before.mode != RetentionMode::none) context.remove(deadline_key(subject, before));
  if (after.mode != RetentionMode::none) context.put(deadline_key(subject, after), {});
  std::string key = with_subject(rows_of(kRecordRows), subject);
  const bool ends = after == Retention{};
  ends ? context.remove(std::move(key)) : context.store(std::move(key), after);
  if (!ends && before != Retention{}) return;
  VolumeRetention row = load_volume_row(context, subject.volume);
  u64& count = subject.inode != InodeId{} ? row.files : row.snapshots;
  ends ? --count : ++count;
  store_volume_row(context, subject.volume, row);
}

std::map<SnapshotId, Retention> retained_snapshots(const ReadContext& state, VolumeId volume) {
  std::map<SnapshotId, Retention> all;
  const std::string first = with_subject(rows_of(kRecordRows), {volume, SnapshotId{1}, {}});
  for (const auto& row :
       history::read_rows(state, rows_of(kRecordRows).be64(volume.value).take(), history::kAllRows, first))
    all[subject_at(row.key, 2).snapshot] = history::decode_row<Retention>(row.value);
  return all;
}

std::vector<Subject> expiring_by(const ReadContext& state, u64 clock_ms, std::size_t max) {
  std::vector<Subject> subjects;
  for (const std::string& key : keys_through(state, kDeadlineRows, clock_ms, max))
    subjects.push_back(subject_at(key, 10));
  return subjects;
}

void queue_for_default(ApplyContext& context, const Inode& file) {
  if (file.type != FileType::regular || !context.keeps_accounts()) return;
  const RetentionPolicy policy = load_volume_row(context, file.volume).policy;
  if (policy.default_mode == RetentionMode::none) return;
  put_candidate(context, {time_of(context.hlc()).seconds + static_cast<i64>(policy.idle_seconds), file.id});
}

void put_candidate(ApplyContext& context, Candidate candidate) { context.put(candidate_key(candidate), {}); }

bool take_candidate(ApplyContext& context, Candidate candidate) {
  if (!context.get(candidate_key(candidate))) return false;
  context.remove(candidate_key(candidate));
  return true;
}

std::vector<Candidate> candidates_due_by(const ReadContext& state, i64 now, std::size_t max) {
  std::vector<Candidate> due;
  for (const std::string& key : keys_through(state, kCandidateRows, static_cast<u64>(now), max))
    due.push_back({static_cast<i64>(number_in(key, 2)), InodeId{number_in(key, 10)}});
  return due;
}

}  // namespace claudefs::meta::retention
