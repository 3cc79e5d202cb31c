// CacheAccess, apart from write_back() (write.cpp).
#include "base/mutant.h"
#include "client/detail/state.h"
#include "client/detail/write/chunk_pins.h"

namespace claudefs::client {
namespace {

// Without a gap. Later extents replace what they overlap of `below`.
std::vector<meta::Extent> overlay(const std::vector<meta::Extent>& below,
                                  const std::vector<meta::Extent>& above, u64 offset, u64 end) {
  std::vector<meta::Extent> out;
  auto lower = below.begin();
  const auto fill_to = [&](u64 to) {
    while (offset < to) {
      while (lower != below.end() && lower->offset + lower->length <= offset) ++lower;
      const u64 hole_end = lower == below.end() ? to : std::min(to, lower->offset);
      out.push_back(offset < hole_end ? meta::Extent{offset, hole_end - offset, meta::InlineData{}}
                                      : clip_extent(*lower, offset, to));
      offset += out.back().length;
    }
  };
  for (const meta::Extent& extent : above) {
    fill_to(extent.offset);
    out.push_back(extent);
    offset += extent.length;
  }
  fill_to(end);
  return out;
}

std::vector<meta::Extent> inline_extents_of(const DirtySet& bytes, u64 offset, u64 end) {
  std::vector<meta::Extent> out;
  for (DirtySet::Piece& piece : bytes.in(offset, end - offset))
    out.push_back({piece.offset, piece.data.size(), meta::InlineData{std::move(piece.data)}});
  return out;
}

}  // namespace

meta::Extent clip_extent(const meta::Extent& extent, u64 begin, u64 end) {
  const auto* const in_metadata = std::get_if<meta::InlineData>(&extent.content);
  if (in_metadata == nullptr) return meta::part_of(extent, begin, end);
  begin = std::max(begin, extent.offset);
  end = std::min(end, extent.offset + extent.length);
  const u64 from = begin - extent.offset, to = std::min<u64>(end - extent.offset, in_metadata->bytes.size());
  return {begin, end - begin,
          meta::InlineData{from < to ? in_metadata->bytes.slice(from, to - from) : Buffer()}};
}

CacheAccess& FileSystem::caching() { return state_->caching; }

void CacheAccess::attach(ExternalCache* cache) { state_.cache.attach(cache); }

// The attributes of a split directory depend on the leases of all its fragments.
LeaseCover CacheAccess::cover_attributes(InodeId inode) {
  if (is_in_snapshot(inode)) {
    state_.pin_snapshot_id(inode);
    return {{}, kSnapshotCacheTime};
  }
  LeaseCover cover{state_.leases.parts_of(inode), runtime::Duration::max()};
  for (const InodeId part : cover.leases) {
    const std::optional<runtime::Duration> remaining = state_.leases.remaining_time(part);
    if (!remaining || state_.leases.own_attributes(part) == nullptr) return {};
    cover.remaining = std::min(cover.remaining, *remaining);
  }
  return cover.leases.empty() ? LeaseCover() : cover;
}

LeaseCover CacheAccess::cover_name(InodeId parent, const std::string& name, InodeId inode) {
  // No lease tells when snapshots come and go, so their names are always looked up.
  if (name == meta::kSnapshotsDirectory)
    return {{}, is_in_snapshot(inode) ? kSnapshotCacheTime : runtime::Duration()};
  if (const auto in = is_in_snapshot(parent) ? state_.snapshot_ids.find(parent) : std::nullopt)
    return {{}, in->snapshot == meta::SnapshotId{} ? runtime::Duration() : kSnapshotCacheTime};
  const InodeId place = place_of(parent, name);
  const std::optional<runtime::Duration> remaining = state_.leases.remaining_time(place);
  if (!remaining) return {};
  // The answer may have waited, and this lease may be newer than it.
  if (!state_.leases.confirms(place, name, inode) && !CFS_MUTANT(client_gives_old_name)) return {};
  return {{place}, *remaining};
}

InodeId CacheAccess::place_of(InodeId parent, const std::string& name) const {
  return state_.fragments.place_of(parent, name);
}

Task<void> CacheAccess::revoke_name(InodeId parent, std::string name) {
  co_await state_.cache->revoke(place_of(parent, name), Recalled::not_held);
  state_.cache->on_own_change(parent);
  co_await state_.cache->catch_up();
}

std::vector<InodeId> CacheAccess::fragments_of(InodeId directory) const {
  std::vector<InodeId> out;
  for (const meta::Fragment& fragment : state_.fragments.of(directory)) out.push_back(fragment.inode);
  return out;
}

bool CacheAccess::covers_own_change(InodeId place) const {
  return state_.leases.remaining_time(place) && !state_.leases.reply_may_be_stale(place);
}

std::optional<OpenFileState> CacheAccess::open_file(InodeId inode) const {
  const FilePtr file = is_in_snapshot(inode) ? nullptr : state_.files.find(inode);
  if (file == nullptr || file->handles == 0) return std::nullopt;
  return OpenFileState{state_.files.visible(*file), file->handles, file->writers};
}

bool CacheAccess::is_size_leased(InodeId inode, u64 size) const {
  const Inode* const leased = state_.leases.attributes(inode);
  if (leased == nullptr) return false;
  const FilePtr file = state_.files.find(inode);
  if (file == nullptr) return leased->size == size;
  return file->attributes.data_version >= leased->data_version && state_.files.visible(*file).size == size;
}

bool CacheAccess::is_version_leased(InodeId inode, u64 data_version) const {
  const Inode* const leased = state_.leases.attributes(inode);
  return leased != nullptr && !state_.leases.is_leaving(inode) && leased->data_version == data_version;
}

std::optional<u64> CacheAccess::seen_version(InodeId inode) const { return state_.files.seen().of(inode); }

bool CacheAccess::is_direct(HandleId handle) const {
  const Result<Handle*> found = state_.files.find_handle(handle);
  return found && (*found)->flags.past_cache;
}

Task<Result<bool>> CacheAccess::revalidate(HandleId handle) {
  Handle* const found = co_await state_.files.find_handle(handle);
  if (!found->flags.read) co_return false;
  const FilePtr file = found->file;
  co_await state_.reader.ensure_current(file);
  if (const Inode* const leased = state_.leases.attributes(file->id())) file->learn(*leased);
  co_return true;
}

Task<Result<std::vector<meta::Extent>>> CacheAccess::extents(InodeId inode, meta::ByteRange range) {
  constexpr u64 kBytesPerCall = 256_MiB;  // so that their extents fit into the file's cache
  const FilePtr file = state_.files.find(inode);
  if (file == nullptr) co_return fail(Errc::stale, "the file is closed");
  if (state_.session.awaits_replay(inode)) co_return fail(Errc::unavailable, "the session has expired");
  const SessionId session = state_.session.id();
  // The records of a dead process lack the file's size, which comes with any extents.
  if (state_.recovery.is_under_way()) co_await state_.reader.load_extents(file, 0, 1, 1);
  u64 end = range.offset + range.length;
  std::vector<meta::Extent> committed;
  if (range.offset < file->attributes.size) {
    co_await state_.reader.load_extents(file, range.offset, range.offset + 1,
                                        std::min(range.length, kBytesPerCall));
    end = file->extents.first_unknown(range.offset, end).value_or(end);
    committed = file->extents.in(range.offset, end);
  }
  if (!state_.session.is_current(session)) co_return fail(Errc::unavailable, "the session has expired");
  if (state_.files.shows_flushing(*file))
    committed = overlay(committed, inline_extents_of(file->flushing, range.offset, end), range.offset, end);
  co_return overlay(committed, inline_extents_of(file->dirty, range.offset, end), range.offset, end);
}

Task<Result<Buffer>> CacheAccess::read(meta::Extent extent) {
  if (const auto* in_metadata = std::get_if<meta::InlineData>(&extent.content)) {
    if (in_metadata->bytes.size() == extent.length) co_return in_metadata->bytes;
    Buffer padded = Buffer::zeros(extent.length);
    copy_bytes(in_metadata->bytes, padded.data());
    co_return padded;
  }
  const meta::ChunkRef ref = std::get<meta::ChunkRef>(extent.content);
  for (const runtime::Instant began = state_.env.now();;) {
    Result<Buffer> got =
        co_await state_.reader.read_chunk(ref, ref.offset_in_chunk, static_cast<u32>(extent.length), true)
            .result();
    if (got) co_return got;
    const Error error = got.error();
    if (!co_await state_.session.may_try_again(began, error)) co_return got;
  }
}

Task<Result<void>> CacheAccess::pin(std::vector<meta::Extent> extents) {
  (void)co_await pin_chunks(&state_.session, extents);
  co_return Result<void>();
}

void CacheAccess::reject_changes(InodeId inode) {
  const FilePtr file = state_.files.find(inode);
  if (file != nullptr && state_.scope.accepting())
    state_.scope.spawn(state_.drop_stale_pages(state_.distrust_pages(file)));
}

}  // namespace claudefs::client
