// Deletes what a deleted volume has left in a shard, in bounded steps: docs/architecture/volumes.md. The
// progress is only in the replicated state, so any later leader can go on.
#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/service/namespace_service.h"
#include "meta/warming.h"
#include "runtime/periodic.h"

namespace claudefs::meta {

namespace {

using namespace std::chrono_literals;
constexpr std::size_t kLookAtOnce = 1024;  // some milliseconds of the reactor
constexpr std::size_t kPurgeAtOnce = 256;
constexpr runtime::Duration kPause = 5ms;  // gives the shard's clients their turn

std::vector<VolumeId> deleted_volumes(const ReadContext& state) {
  std::vector<VolumeId> out;
  const std::string table = key_of_table(Table::volume_purge);
  state.scan(table, table, [&](std::string_view key, std::string_view) {
    out.push_back(VolumeId{static_cast<u32>(number_in(key, 1))});
    return true;
  });
  return out;
}

// True if a prepared transaction may still make inodes of the volume. It was prepared before this shard knew
// that the volume is deleted.
bool is_promised_more(const ReadContext& state, VolumeId volume) {
  bool found = false;
  const std::string table = key_of_table(Table::prepared);
  state.scan(table, table, [&](std::string_view, std::string_view value) {
    const Result<Prepare> prepared = wire::decode<Prepare>(as_bytes(value));
    CFS_CHECK(prepared.has_value());
    for (const Part& part : prepared->parts) {
      if (const auto* made = std::get_if<MakeInode>(&part)) found |= made->born.inode.volume == volume;
      if (const auto* made = std::get_if<MakeFragment>(&part)) found |= made->born.inode.volume == volume;
    }
    return !found;
  });
  return found;
}

// Reads a page of a table, beginning at `from`. `take` gets each row and returns how many it has collected.
// Returns true at the end of the table, else sets `from` to the next row.
bool page(const ReadContext& state, Table which, std::string& from,
          const std::function<std::size_t(std::string_view key, std::string_view value)>& take) {
  const std::string table = key_of_table(which);
  std::size_t seen = 0;
  bool end = true;
  state.scan(table, from.empty() ? table : from, [&](std::string_view key, std::string_view value) {
    end = ++seen <= kLookAtOnce;
    if (end) end = take(key, value) < kPurgeAtOnce;
    if (!end) from = std::string(key);
    return end;
  });
  return end;
}

bool inodes_of(const ReadContext& state, std::string& from, PurgeVolume& op) {
  return page(state, Table::inode, from, [&](std::string_view, std::string_view value) {
    const Result<Inode> inode = wire::decode<Inode>(as_bytes(value));
    CFS_CHECK(inode.has_value());
    if (inode->volume == op.volume) op.inodes.push_back(inode->id);
    return op.inodes.size();
  });
}

bool removed_directories_of(const ReadContext& state, std::string& from, PurgeVolume& op) {
  return page(state, Table::trash, from, [&](std::string_view key, std::string_view value) {
    const Result<TrashRecord> record = wire::decode<TrashRecord>(as_bytes(value));
    CFS_CHECK(record.has_value());
    if (record->directory && record->directory->volume == op.volume)
      op.removed_directories.push_back({Hlc{number_in(key, 1)}, InodeId{number_in(key, 9)}});
    return op.removed_directories.size();
  });
}

}  // namespace

// Not a part of clean_up(), because a large volume takes minutes.
runtime::Task<void> NamespaceService::empty_volumes(ShardId shard, Term) {
  return runtime::run_periodically(
      service_.env().executor(), "volume_purge", 1s, [this, shard] { return purge_volumes(shard); }, shard);
}

runtime::Task<Result<void>> NamespaceService::purge_volumes(ShardId shard) {
  for (const VolumeId volume : co_await read_warmed(service_, shard, deleted_volumes)) {
    const bool empty = co_await purge_volume_once(shard, volume);
    if (!empty && !CFS_MUTANT(volume_delete_forgets_tree)) continue;
    CFS_PROBE(meta_volume_purged, "nothing of a deleted volume is left in a shard");
    log::info("meta", "nothing is left of a deleted volume",
              {log::kv("shard", shard), log::kv("volume", volume)});
    PurgeVolume last;
    last.volume = volume;
    last.nothing_left = true;
    co_await purge_of_volume(shard, std::move(last));
  }
  co_return Result<void>();
}

// Goes through the shard once. Returns true if it found nothing. Then nothing can come any more: inodes are
// made in directories of the volume, which would be in this shard, or by transactions prepared earlier.
runtime::Task<Result<bool>> NamespaceService::purge_volume_once(ShardId shard, VolumeId volume) {
  const ReadContext& state = service_.machine(shard)->reader();
  bool empty = !co_await read_warmed(service_, shard, is_promised_more, volume);
  if (CFS_MUTANT(volume_delete_forgets_tree)) co_return empty;
  for (const auto find : {inodes_of, removed_directories_of}) {
    std::string from;
    for (bool end = false; !end;) {
      PurgeVolume op;
      op.volume = volume;
      const auto read = [find](const ReadContext& rows, std::string first, PurgeVolume found) {
        return find(rows, first, found);
      };
      co_await service_.machine(shard)->warm_if_cold(reads_by(read, from, op));
      end = find(state, from, op);
      co_await service_.env().executor().sleep(kPause);
      if (op.inodes.empty() && op.removed_directories.empty()) continue;
      empty = false;
      co_await purge_of_volume(shard, std::move(op));
    }
  }
  co_return empty;
}

runtime::Task<Result<void>> NamespaceService::purge_of_volume(ShardId shard, PurgeVolume op) {
  for (bool more = true; more;) {
    const PurgeVolumeReply reply = co_await service_.propose_op(shard, op);
    more = reply.more;
  }
  co_return Result<void>();
}

}  // namespace claudefs::meta
