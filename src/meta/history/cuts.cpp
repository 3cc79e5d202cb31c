// A shard's part in creating and deleting snapshots.
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/extents.h"
#include "meta/history/commands.h"
#include "meta/history/recorder.h"
#include "meta/history/versions.h"
#include "meta/ops/propose_if_known.h"

namespace claudefs::meta {
namespace history {
namespace {

constexpr u32 kMaxRowsPerCommand = 4096;

std::unexpected<Error> freeze_has_ended() { return fail(Errc::stale, "a shard's freeze timed out"); }

bool is_frozen(const ReadContext& state, SnapshotRef ref) {
  const auto frozen = state.load<NumberRecord>(row_key(Section::frozen, ref.volume));
  return frozen && frozen->value == ref.id.value;
}

// Call this after each change of the volume's cuts.
void update_head(ApplyContext& context, SnapshotRef seen) {
  const std::string key = row_key(Section::head, seen.volume);
  const std::optional<Head> before = context.load<Head>(key);
  if (!before) context.put(row_key(Section::indexing, seen.volume), {});
  Head head{newest_cut_through(context, {seen.volume, kLive}),
            std::max(before.value_or(Head{}).last, seen.id)};
  const std::string above = row_key(Section::dropped, SnapshotRef{seen.volume, head.newest});
  head.dropped_above = first_row(context, row_key(Section::dropped, seen.volume), above).has_value();
  context.store(key, head);
}

Result<Nothing> apply_freeze(ApplyContext& context, const FreezeVolume& op) {
  if (is_frozen(context, op.ref)) return Nothing{};
  const Head head = context.load<Head>(row_key(Section::head, op.ref.volume)).value_or(Head{});
  if (op.ref.id <= head.last || op.ref.id == kLive) return freeze_has_ended();
  context.store(row_key(Section::frozen, op.ref.volume), NumberRecord{op.ref.id.value});
  update_head(context, op.ref);
  return Nothing{};
}

Result<Nothing> apply_cut(ApplyContext& context, const CutSnapshot& op) {
  if (!is_frozen(context, op.ref)) return freeze_has_ended();
  context.store(row_key(Section::cut, op.ref), Cut{});
  update_head(context, op.ref);
  return Nothing{};
}

// All shards are frozen, so nothing more is decided. But commits may still be on their way here.
runtime::Task<Result<Buffer>> drain_and_cut(NamespaceService& leader, Asked<CutSnapshot> asked) {
  co_await leader.service().barrier(asked.shard);
  const ReadContext& state = leader.state(asked.shard);
  std::vector<KeyValue> prepared = read_rows(state, key_of_table(Table::prepared), kAllRows);
  if (CFS_MUTANT(snapshot_splits_transaction)) prepared.clear();
  while (!prepared.empty() && is_frozen(state, asked.op.ref) && leader.service().leads(asked.shard)) {
    CFS_PROBE(meta_snapshot_drains, "a snapshot waits for a transaction");
    co_await leader.service().env().executor().sleep(std::chrono::milliseconds(2));
    std::erase_if(prepared, [&](const KeyValue& row) { return !state.get(row.key); });
  }
  if (!prepared.empty()) co_return freeze_has_ended();
  co_return wire::encode(co_await leader.service().propose_op(asked.shard, asked.op));
}

Result<Nothing> apply_thaw(ApplyContext& context, const ThawVolume& op) {
  const std::string cut = row_key(Section::cut, op.ref);
  if (is_frozen(context, op.ref)) {
    context.remove(row_key(Section::frozen, op.ref.volume));
    if (!op.timed_out && context.get(cut)) context.store(cut, Cut{true});
  }
  if (op.timed_out || context.load<Cut>(cut).value_or(Cut{}).complete) return Nothing{};
  return freeze_has_ended();
}

Result<Nothing> apply_drop(ApplyContext& context, const DropSnapshots& op) {
  SnapshotId highest;
  for (const SnapshotId id : op.ids) {
    const SnapshotRef ref{op.volume, id};
    if (is_frozen(context, ref)) context.remove(row_key(Section::frozen, op.volume));
    context.remove(row_key(Section::cut, ref));
    context.put(row_key(Section::dropped, ref), {});
    highest = std::max(highest, id);
  }
  update_head(context, {op.volume, highest});
  return Nothing{};
}

// Passes a version to the snapshot `heir` if that sees it. Returns the chunk whose reference has ended.
std::optional<ChunkRef> pass_on(ApplyContext& context, const VersionKey& key, SnapshotId heir) {
  const Value value = context.load<Version>(key.encode()).value().value;
  VersionKey older{{key.ref.volume, heir}, key.row};
  const auto seen = heir == SnapshotId{} ? std::nullopt : find_version(context, older.ref, key.row);
  remove_version(context, key, value);
  if (seen && seen->id == key.ref.id) {
    if (!CFS_MUTANT(snapshot_delete_changes_older)) store_version(context, older, value);
    return std::nullopt;
  }
  if (seen) {
    older.ref.id = seen->id;
    remove_if_redundant(context, older, seen->value);
  }
  return chunk_of(key.row, value);
}

// Returns the number of rows done. No older snapshot of the volume may be waiting for its purge.
std::size_t purge_rows(ApplyContext& context, SnapshotRef ref, std::size_t max) {
  const SnapshotRef previous{ref.volume, newest_cut_through(context, ref)};
  const std::string prefix = changes_prefix(ref), dropped = row_key(Section::dropped, ref);
  // The cursor skips the store's tombstones. Rows may arrive before it, so only a scan without one ends.
  const std::string cursor = context.get(dropped).value_or("");
  const std::vector<KeyValue> rows = read_rows(context, prefix, max, cursor);
  std::map<codec::ChunkHash, ChunkDeltas::Delta> released;
  std::map<std::pair<InodeId, u64>, SnapshotId> readers;
  for (const KeyValue& row : rows) {
    const VersionKey key{ref, row.key.substr(prefix.size())};
    SnapshotId heir = previous.id;
    if (heir != SnapshotId{} && table_of(key.row) == Table::extent) {
      const auto [at, is_new] = readers.try_emplace({inode_in(key.row), number_in(key.row, 9)});
      if (is_new) at->second = newest_reader(context, previous, key.row);
      heir = at->second;
    }
    if (const std::optional<ChunkRef> chunk = pass_on(context, key, heir))
      add_reference(released, *chunk, -1);
  }
  if (!CFS_MUTANT(snapshot_delete_leaks)) emit_deltas(context, released);
  if (rows.size() == max || !cursor.empty()) {
    context.put(dropped, rows.size() == max ? rows.back().key : "");
  } else {
    context.remove(dropped);
    update_head(context, ref);
    context.emit(ShardId{0}, SnapshotPurged{ref});
  }
  return rows.size();
}

Result<Nothing> apply_purge(ApplyContext& context, const PurgeSnapshots& op) {
  for (i64 left = std::min(op.max_rows, kMaxRowsPerCommand); left > 0; --left) {
    const std::optional<KeyValue> oldest = first_row(context, row_key(Section::dropped));
    if (!oldest) break;
    left -= static_cast<i64>(purge_rows(context, ref_in(oldest->key), static_cast<std::size_t>(left)));
  }
  return Nothing{};
}

Result<Nothing> apply_index_links(ApplyContext& context, const IndexLinks& op) {
  std::optional<KeyValue> job = first_row(context, row_key(Section::indexing));
  if (!job) return Nothing{};
  std::string& cursor = job->value;
  for (i64 left = std::min(op.max_rows, kMaxRowsPerCommand); left > 0; --left) {
    const std::optional<KeyValue> next = first_row(context, key_of_table(Table::dentry), cursor);
    if (!next) {
      context.remove(job->key);
      return Nothing{};
    }
    const InodeId directory = inode_in(next->key);
    cursor = dentry_key(directory, ~u64{0}) + '\0';
    if (context.load<Inode>(inode_key(directory)).value_or(Inode{}).volume != volume_in(job->key)) continue;
    for (const KeyValue& row :
         read_rows(context, dentries_key(directory), static_cast<std::size_t>(left), next->key)) {
      index_link(context, row.key, row.value, kLive, true);
      if (--left == 0) cursor = row.key + '\0';
    }
  }
  context.put(job->key, cursor);
  return Nothing{};
}

}  // namespace

void track_volume(ApplyContext& context, VolumeId volume) { update_head(context, {volume, {}}); }

}  // namespace history

void register_snapshot_cuts(OperationTable& table) {
  table.command<FreezeVolume>(history::apply_freeze, claims_nothing);
  table.command<CutSnapshot>(history::apply_cut, claims_nothing, {.procedure = history::drain_and_cut});
  table.command<ThawVolume>(history::apply_thaw, claims_nothing);
  table.command<DropSnapshots>(history::apply_drop, claims_nothing);
  table.command<PurgeSnapshots>(history::apply_purge, claims_nothing);
  table.command<IndexLinks>(history::apply_index_links, claims_nothing);
}

}  // namespace claudefs::meta
