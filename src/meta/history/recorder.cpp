#include "meta/history/recorder.h"

#include "base/mutant.h"
#include "meta/detail/extents.h"
#include "meta/detail/volumes.h"
#include "meta/feed/log.h"
#include "meta/history/versions.h"
#include "meta/session_volume.h"

namespace claudefs::meta::history {
namespace {

class Recorder {
 public:
  Recorder(ApplyContext& context, const Overlay& overlay, std::size_t mark, Hlc committed)
      : context_(context), overlay_(overlay), changes_(overlay.changes_since(mark)), committed_(committed) {}

  // In the order of keys, so an inode's version is there before its extents ask for it.
  bool run() {
    for (const auto& [row, position] : changes_)
      if (is_versioned(row) || table_of(row) == Table::purge) record(row, position);
    for (const auto& [id, volume] : volumes_) {
      emit_deltas(context_, volume.references, id);
      feed::save_past_names(context_, id, committed_, volume.past_names);
    }
    return touched_frozen_;
  }

 private:
  struct Tracked {
    std::optional<Head> head;
    bool frozen = false, has_feed = false;
    std::vector<feed::PastName> past_names;
    std::map<codec::ChunkHash, ChunkDeltas::Delta> references;
  };

  void record(std::string_view row, std::size_t position) {
    const VolumeId id = owner_of(row);
    Tracked& volume = tracked(id);
    if (!volume.head) return;
    const Value before = overlay_.value_before(position), after = context_.get(row);
    if (before == after) return;
    if (table_of(row) == Table::purge) {  // its extents outlive the inode that names their volume
      if (after) context_.store(std::string(row), NumberRecord{id.value});
      return;
    }
    touched_frozen_ |= volume.frozen;
    index_link(context_, row, before, kLive, false);
    index_link(context_, row, after, kLive, true);
    if (volume.has_feed && table_of(row) == Table::dentry) note_past_names(volume, row, before, after);

    VersionKey key{{id, volume.head->newest}, std::string(row)};
    if (key.ref.id != SnapshotId{} && table_of(row) == Table::extent) key.ref.id = reader_of(key);
    if (key.ref.id == SnapshotId{}) return;
    if (const std::optional<FoundVersion> saved = find_saved(key, *volume.head)) {
      key.ref.id = saved->id;
      if (!after) remove_if_redundant(context_, key, saved->value);
      return;
    }
    store_version(context_, key, before);
    if (CFS_MUTANT(snapshot_without_references)) return;
    if (const std::optional<ChunkRef> chunk = chunk_of(row, before))
      add_reference(volume.references, *chunk, 1);
  }

  void note_past_names(Tracked& volume, std::string_view row, const Value& before, const Value& after) const {
    if (const Dentry old = before ? decode_row<Dentry>(*before) : Dentry{}; old.inode != InodeId{}) {
      const auto parent = decode_row<Inode>(now_or_before(inode_key(inode_in(row))).value());
      volume.past_names.push_back({old.inode, std::string(row), {directory_of(parent), old.name}});
    }
    if (const InodeId named = after ? decode_row<Dentry>(*after).inode : InodeId{}; named != InodeId{})
      volume.past_names.push_back({named, std::string(row), {}});
  }

  // Avoids the scan in the common case, where only the newest snapshot can have the version.
  std::optional<FoundVersion> find_saved(const VersionKey& key, const Head& head) const {
    if (head.dropped_above || key.ref.id != head.newest) return find_version(context_, key.ref, key.row);
    std::optional<Version> version = context_.load<Version>(key.encode());
    return version ? std::optional(FoundVersion{key.ref.id, std::move(version->value)}) : std::nullopt;
  }

  SnapshotId reader_of(const VersionKey& extent) {
    const auto [at, is_new] = readers_.try_emplace({inode_in(extent.row), number_in(extent.row, 9)});
    if (is_new) at->second = newest_reader(context_, extent.ref, extent.row);
    return at->second;
  }

  Value now_or_before(const std::string& key) const {
    if (Value now = context_.get(key)) return now;
    const auto change = changes_.find(key);
    return change == changes_.end() ? std::nullopt : overlay_.value_before(change->second);
  }

  // 0 for extents that were discarded before their volume had a snapshot.
  VolumeId owner_of(std::string_view row) {
    const InodeId inode = inode_in(row);
    const auto [at, is_new] = owners_.try_emplace(inode);
    if (is_new)
      if (const Value value = now_or_before(inode_key(inode))) at->second = decode_row<Inode>(*value).volume;
    if (at->second != VolumeId{} || table_of(row) != Table::extent) return at->second;
    const Value purge = now_or_before(purge_key(inode, number_in(row, 9)));
    if (purge && !purge->empty())
      at->second = VolumeId{static_cast<u32>(decode_row<NumberRecord>(*purge).value)};
    return at->second;
  }

  Tracked& tracked(VolumeId id) {
    const auto [at, is_new] = volumes_.try_emplace(id);
    Tracked& volume = at->second;
    if (is_new) volume.head = context_.load<Head>(row_key(Section::head, id));
    if (!is_new || !volume.head) return volume;
    volume.frozen = context_.get(row_key(Section::frozen, id)).has_value();
    if (is_deleted(context_, id))
      volume.head->newest = {};
    else
      volume.has_feed = committed_ != Hlc{} && feed::active_head(context_, id);
    return volume;
  }

  ApplyContext& context_;
  const Overlay& overlay_;
  const Overlay::Changes changes_;
  const Hlc committed_;
  std::map<InodeId, VolumeId> owners_;
  std::map<VolumeId, Tracked> volumes_;
  std::map<std::pair<InodeId, u64>, SnapshotId> readers_;
  bool touched_frozen_ = false;
};

}  // namespace

bool record_changes(ApplyContext& context, const Overlay& overlay, std::size_t mark, Hlc committed) {
  return Recorder(context, overlay, mark, committed).run();
}

bool is_frozen_for(const ReadContext& state, SessionId session) {
  const VolumeId volume = volume_of(session);
  if (volume == VolumeId{}) return first_row(state, row_key(Section::frozen)).has_value();
  return state.get(row_key(Section::frozen, volume)).has_value();
}

}  // namespace claudefs::meta::history
