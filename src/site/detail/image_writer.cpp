#include "site/detail/image_writer.h"

#include "codec/naming_key.h"
#include "site/detail/window.h"

namespace claudefs::site {
namespace {

constexpr std::size_t kConcurrentWindows = 8;
static_assert(kWindowBytes == meta::kChangeWindowBytes);

}  // namespace

Task<Result<void>> ImageWriter::map_in(ShardId shard, std::vector<InodeId> originals, Copies* copies) {
  copies->merge(
      (co_await replica_.command(shard, meta::MapImageInodes(image_, std::move(originals)))).copies);
  co_return Result<void>();
}

Task<Result<ImageWriter::Copies>> ImageWriter::map_inodes(std::set<InodeId> originals) {
  Copies copies{{InodeId{}, InodeId{}},
                {progress_.root, meta::image_root(image_, replica_.volume.root.shard())}};
  std::map<ShardId, std::vector<InodeId>> by_shard;
  for (const InodeId id : originals)
    if (!copies.contains(id)) by_shard[shard_of(id)].push_back(id);
  std::vector<Task<Result<void>>> calls;
  for (auto& [shard, ids] : by_shard) calls.push_back(map_in(shard, std::move(ids), &copies));
  co_await run_all(&replica_.env, std::move(calls));
  co_return copies;
}

Task<Result<void>> ImageWriter::write_in(ShardId shard, meta::WriteImage op) {
  op.image = image_;
  co_await replica_.command(shard, std::move(op));
  co_return Result<void>();
}

Task<Result<void>> ImageWriter::write(std::map<ShardId, meta::WriteImage> writes) {
  std::vector<Task<Result<void>>> calls;
  for (auto& [shard, op] : writes) calls.push_back(write_in(shard, std::move(op)));
  return run_all(&replica_.env, std::move(calls));
}

// The same files in the live volume, which mostly have the content already.
Task<Result<ImageWriter::Twins>> ImageWriter::find_twins(const std::vector<meta::InodeRow>* rows) {
  std::set<ObjectId> ids;
  for (const meta::InodeRow& row : *rows)
    if (row.object && row.object->high % 2 == 1 && row.inode.size != 0) ids.insert(*row.object);
  std::map<ObjectId, meta::LocalId> locals;
  std::set<meta::LocalId> wanted;
  for (const auto& [id, record] : co_await replica_.query<meta::ReadRecords>(std::move(ids)))
    if (const meta::LocalId local = parse_value<Record>(record).local; local != meta::LocalId{})
      wanted.insert(locals[id] = local);
  const auto states = co_await replica_.query<meta::ReadInodeStates>(std::move(wanted), true);
  Twins twins;
  for (const auto& [id, local] : locals) twins[id] = states.at(local);
  co_return twins;
}

Task<Result<void>> ImageWriter::copy_window(const meta::InodeRow* row, InodeId copy, InodeId twin,
                                            u64 offset) {
  const meta::Inode& file = row->inode;
  const bool is_edited = row->content == meta::ContentChange::windows;
  meta::ContentDelta delta;
  if (offset < file.size) {
    const FileVersion version{file.id, file.data_version, progress_.target};
    const InodeId base = is_edited ? copy : InodeId();
    delta = co_await transfers_.fetch_delta(version, file.size, offset, base,
                                            Twin(twin, row->object.value_or(ObjectId())));
  }
  if (const u64 begin = std::max(offset, file.size); begin < offset + kWindowBytes && begin < row->old_size)
    delta.holes.push_back({begin, offset + kWindowBytes - begin});
  if (delta.holes.empty() && delta.extents.empty()) co_return Result<void>();
  for (meta::ContentDelta& part : split_delta(std::move(delta))) {
    meta::WriteImage op;
    op.edits.push_back({copy, std::move(part)});
    co_await write_in(copy.shard(), std::move(op));
  }
  co_return Result<void>();
}

Task<Result<void>> ImageWriter::copy_content(const meta::InodeRow* row, InodeId copy, InodeId twin) {
  const auto turn = co_await files_.acquire();
  const bool is_edited = row->content == meta::ContentChange::windows;
  ListPointWindows request{
      {{{}, progress_.target}, is_edited ? progress_.base : meta::SnapshotId{}, row->inode.id}};
  ListPointWindows::Reply page{{0}};
  std::optional<u64> last;
  do {
    if (std::max(row->inode.size, row->old_size) > kWindowBytes) page = co_await transfers_.ask(request);
    if (page.next && *page.next <= request.from)
      co_return fail(Errc::corrupt, "the other site's list has no end");
    request.from = page.next.value_or(0);
    std::vector<Task<Result<void>>> windows;
    for (const u64 offset : page.offsets) {
      if (std::exchange(last, offset) != offset) windows.push_back(copy_window(row, copy, twin, offset));
      if (windows.size() == kConcurrentWindows)
        co_await run_all(&replica_.env, std::exchange(windows, std::vector<Task<Result<void>>>()));
    }
    co_await run_all(&replica_.env, std::move(windows));
  } while (page.next);
  if (row->old_size <= row->inode.size) co_return Result<void>();
  meta::WriteImage shrink;
  shrink.edits.push_back({copy, {}, row->inode.size});
  co_return co_await write_in(copy.shard(), std::move(shrink)).result();
}

Task<Result<void>> ImageWriter::copy_inodes(std::vector<meta::InodeRow> rows) {
  std::set<InodeId> originals;
  for (meta::InodeRow& row : rows) {
    state_.pair.ids.translate(row, IdMap::To::local);
    originals.insert({row.inode.id, row.inode.parent});
    if (row.range)
      for (const meta::Fragment& fragment : row.range->map) originals.insert(fragment.inode);
    if (row.object) co_await transfers_.wait_until_applied(*row.object);
  }
  const Copies copies = co_await map_inodes(std::move(originals));
  const Twins twins = co_await find_twins(&rows);
  std::map<ShardId, meta::WriteImage> writes;
  std::vector<Task<Result<void>>> contents;
  u64 inline_bytes = 0;
  for (const meta::InodeRow& row : rows) {
    const InodeId copy = copies.at(row.inode.id);
    meta::WriteImage& op = writes[copy.shard()];
    meta::InodeRow& stored = op.inodes.emplace_back(row);
    stored.inode.id = copy;
    const bool is_at_root = row.inode.id == progress_.root || row.inode.parent == progress_.root;
    stored.inode.parent = is_at_root ? replica_.volume.root : copies.at(row.inode.parent);
    if (stored.range)
      for (meta::Fragment& fragment : stored.range->map) fragment.inode = copies.at(fragment.inode);
    if (row.content == meta::ContentChange::none || row.inode.size == 0) continue;
    const meta::InodeState none,
        &twin = row.object && twins.contains(*row.object) ? twins.at(*row.object) : none;
    if (twin.data && row.checksum == codec::hash_with({}, *twin.data)) {
      op.edits.push_back({copy, {.extents = {{0, twin.data->size(), meta::InlineData{*twin.data}}}}});
      inline_bytes += twin.data->size();
    } else {
      contents.push_back(copy_content(&row, copy, twin.inode.id));
    }
  }
  {
    const auto space = co_await replica_.reserve(inline_bytes);
    co_await write(std::move(writes));
  }
  co_return co_await run_all(&replica_.env, std::move(contents)).result();
}

Task<Result<void>> ImageWriter::copy_entries(std::vector<meta::DentryRow> rows) {
  std::set<InodeId> originals;
  for (const meta::DentryRow& row : rows)
    originals.insert({row.directory, row.dentry.value_or(meta::Dentry{}).inode});
  const Copies copies = co_await map_inodes(std::move(originals));
  std::map<ShardId, meta::WriteImage> writes;
  for (meta::DentryRow& row : rows) {
    row.directory = copies.at(row.directory);
    if (row.dentry) row.dentry->inode = copies.at(row.dentry->inode);
    writes[row.directory.shard()].entries.push_back(std::move(row));
  }
  co_return co_await write(std::move(writes)).result();
}

Task<Result<meta::RowCursor>> ImageWriter::copy_page(ShardId shard, meta::RowCursor from) {
  const ListPointRows request{shard,
                              {{{}, progress_.target}, progress_.base, progress_.phase, std::move(from)}};
  ListPointRows::Reply page = co_await state_.remote.call(request);
  if (!page.inodes.empty()) co_await copy_inodes(std::move(page.inodes));
  if (!page.entries.empty()) co_await copy_entries(std::move(page.entries));
  std::map<ShardId, meta::WriteImage> writes;
  for (const InodeId id : page.removed) writes[shard_of(id)].removed.push_back(id);
  co_await write(std::move(writes));
  co_return std::move(page.next);
}

}  // namespace claudefs::site
