// The rows across a restart. The kernel keeps what it has, and the leaders still count on the
// leases under which it was given.
#include <bit>

#include "access/fuse/kernel/cache.h"
#include "base/mutant.h"
#include "client/snapshot_inode.h"
#include "meta/bulk_recall.h"
#include "wire/codec.h"

namespace claudefs::access::fuse {

using runtime::Task;

namespace {

// Among the saved origins, an empty one passes on KernelSize::reached().
PageOrigins::Piece mark_at(u64 reached) { return {.extent = {reached, 0, {}}}; }

}  // namespace

// Of the origins that are the file itself, a record has only the end.
void KernelCache::record(InodeId inode, RecordFloor floor) {
  const KernelInode* const known = find(inode);
  if (known == nullptr || !known->written) return;
  WrittenFile& file = *known->written;
  if (!options_.records) return (void)file.origins.take_changes();
  file.log.update(*options_.records, inode, file.origins);
  const u64 size =
      floor == RecordFloor::always ? known->size.floor() : std::min(known->size.floor(), file.recorded_floor);
  const u64 reached = floor == RecordFloor::always ? known->size.reached()
                                                   : std::min(known->size.reached(), file.recorded_reached);
  const u64 end = file.origins.is_empty() ? 0 : std::bit_ceil(file.origins.end());
  if (size == file.recorded_floor && reached == file.recorded_reached && end == file.recorded_end) return;
  file.recorded_floor = size;
  file.recorded_reached = reached;
  file.recorded_end = end;
  KernelState::WrittenFile saved{.inode = inode, .floor = size, .origins = {mark_at(reached)}};
  if (end != 0) saved.origins.push_back({.extent = {0, end, {}}, .kind = PageOrigins::Kind::file});
  file.record = options_.records->put(client::RecordKind::written_file, wire::encode(saved));
}

void KernelCache::load(client::RecordStore& records, KernelState& state) {
  // The kernel forgets an inode with its whole count, so any count that is too low will do.
  for (const client::RecordStore::Found& found : records.take(client::RecordKind::known_inode))
    state.known.push_back({InodeId{found.number()}, 1});
  std::map<InodeId, KernelState::WrittenFile> written;
  for (const client::RecordStore::Found& found : records.take(client::RecordKind::written_file))
    if (auto saved = wire::decode<KernelState::WrittenFile>(found.body))
      written[saved->inode] = std::move(*saved);
  for (const client::RecordStore::Found& found : records.take(client::RecordKind::page_origins))
    if (auto entry = wire::decode<OriginLog::Entry>(found.body); entry && written.contains(entry->inode))
      std::ranges::move(entry->pieces, std::back_inserter(written[entry->inode].origins));
  for (auto& [inode, file] : written) state.written.push_back(std::move(file));
}

void KernelCache::take_over(const KernelState& state) {
  names_.inherit();
  row(fs_.volume().root).attributes_until = env_.now() + meta::kLeaseTrusted;
  row(fs_.volume().root).permissions.inherit();
  std::map<InodeId, const KernelState::WrittenFile*> written;
  for (const KernelState::WrittenFile& file : state.written) written[file.inode] = &file;
  for (const auto& [inode, lookups] : state.known) {
    if (lookups_of(inode) != 0) continue;  // a crash may leave two records
    add_lookups(inode, lookups);
    if (client::is_in_snapshot(inode)) continue;
    KernelInode& known = row(inode);
    if (!CFS_MUTANT(fuse_trusts_inherited_mode)) known.permissions.inherit();
    if (meta::may_be_directory(inode)) continue;
    known.pages.on_fill();
    known.pages.retain(std::nullopt);
    const std::optional<client::OpenFileState> file = client_.open_file(inode);
    if (!file) continue;
    known.permissions.doubt();
    known.size.on_unvoided_reply(meta::kFileSizeMax);  // it may be any
    (void)known.pages.mark_stale(std::nullopt);
    const KernelState::WrittenFile* const saved = written[inode];
    if (file->writers != 0) {
      known.written = std::make_shared<WrittenFile>();
      known.written->may_be_mapped = true;
      PageOrigins& origins = known.written->origins;
      if (options_.merges_mappings && saved == nullptr)
        origins.set(PageOrigins::kAll, PageOrigins::Kind::file);
      if (saved != nullptr) {
        for (const PageOrigins::Piece& piece : saved->origins) {
          if (piece.extent.length == 0) known.size.on_reached(piece.extent.offset);
          origins.add(piece);
        }
        known.size.set_floor(saved->floor);
      }
      record(inode, RecordFloor::always);
      if (origins.cached_copy_bytes() != 0) {
        known.written->is_pinning = true;
        scope_.spawn(keep_chunks(known.written));
      }
    }
    scope_.spawn(invalidate_inherited(inode, saved != nullptr));
  }
}

// A new leader would not know of the lease, and recall nothing.
Task<void> KernelCache::invalidate_inherited(InodeId inode, bool knows_origins) {
  const Pinned known(*this, inode);
  co_await invalidate_stale(inode);
  // Known origins stay, because a writeback may outlast its page.
  if (known->written && !knows_origins) known->written->origins.drop_uncached();
  record(inode);
}

}  // namespace claudefs::access::fuse
