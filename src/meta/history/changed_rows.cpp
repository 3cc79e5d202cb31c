// What another site needs to bring its image from one snapshot to the next.
#include <set>

#include "base/mutant.h"
#include "codec/naming_key.h"
#include "meta/detail/extents.h"
#include "meta/detail/fragments.h"
#include "meta/history/queries.h"
#include "meta/history/versions.h"
#include "meta/recovery_points.h"
#include "meta/replica/tracker.h"

namespace claudefs::meta {
namespace history {
namespace {

constexpr std::size_t kChangedRowsPerPage = 512, kChangedBytesPerPage = 512 << 10;
constexpr std::size_t kIndexPrefixBytes = 17;
constexpr char kAfterKey = '\xff';  // also after all versions of a row

struct SnapshotPair {
  static Result<SnapshotPair> open(const ReadContext& state, SnapshotRef target, SnapshotId base) {
    if (base >= target.id ||
        (base != SnapshotId{} &&
         stored_ref({owning_volume(target.volume), base}).volume != stored_ref(target).volume))
      return fail(Errc::invalid_argument);
    TRY_ASSIGN(const View newer, View::open(state, target));
    if (base == SnapshotId{}) return SnapshotPair{newer, std::nullopt};
    TRY_ASSIGN(const View older, View::open(state, {target.volume, base}));
    return SnapshotPair{newer, older};
  }
  std::optional<Inode> inode_in_base(InodeId id) const {
    return base ? base->load<Inode>(inode_key(id)) : std::nullopt;
  }
  View target;
  std::optional<View> base;
};

class RowLister {
 public:
  RowLister(const ReadContext& state, const ListChangedRows& op, const SnapshotPair& views)
      : state_(state), op_(op), volume_(stored_ref(op.target).volume), views_(views), cursor_(op.from.key) {}

  ListChangedRows::Reply run() && {
    for (std::size_t seen = 0; seen < kChangedRowsPerPage && bytes_ < kChangedBytesPerPage; ++seen) {
      const std::optional<std::string> key = views_.base ? next_changed_key() : next_key();
      reply_.next.end = !key;
      if (!key) break;
      const std::string row = views_.base ? key->substr(kIndexPrefixBytes) : *key;
      cursor_ = *key + kAfterKey;
      if (op_.phase == RowPhase::entries) add_entry(row);
      if (op_.phase == RowPhase::removals) add_removal(inode_in(row));
      if (op_.phase == RowPhase::inodes) add_inode(inode_in(row), *key);
    }
    reply_.next.key = cursor_;
    return std::move(reply_);
  }

 private:
  Table table() const { return op_.phase == RowPhase::entries ? Table::dentry : Table::inode; }

  // A row of the snapshot is live, or else has a version.
  std::optional<std::string> next_key() const {
    const std::string prefix = key_of_table(table());
    std::optional<std::string> key;
    if (const auto live = first_row(state_, prefix, cursor_)) key = live->key;
    if (const auto old =
            first_row(state_, versions_prefix(volume_, prefix), versions_prefix(volume_, cursor_)))
      if (std::string row = VersionKey::decode(old->key).row; !key || row < *key) key = std::move(row);
    return key;
  }

  // Goes from the newest snapshot to the oldest, because a concurrent purge moves rows in that direction.
  std::optional<std::string> next_changed_key() {
    SnapshotId id = cursor_.size() >= kIndexPrefixBytes ? SnapshotId{number_in(cursor_, 9)}
                                                        : previous_with_rows(state_, stored_ref(op_.target));
    for (; id >= op_.base; id = previous_with_rows(state_, {volume_, id}), cursor_.clear()) {
      const std::string prefix = changes_prefix({volume_, id});
      std::optional<KeyValue> row = first_row(state_, prefix + key_of_table(table()), cursor_);
      if (!row && op_.phase == RowPhase::inodes)
        row = first_row(state_, prefix + key_of_table(Table::fragments), cursor_);
      if (row) return std::move(row->key);
      if (CFS_MUTANT(site_point_reads_one_snapshot)) break;
    }
    return std::nullopt;
  }

  void add_entry(const std::string& row) {
    const InodeId directory = inode_in(row);
    const std::optional<Inode> shown = views_.target.load<Inode>(inode_key(directory));
    const bool has_directory = shown.has_value();
    if (!has_directory && !views_.base) cursor_ = dentry_key(directory, ~u64{0}) + kAfterKey;
    const Value now = has_directory ? views_.target.get(row) : std::nullopt;
    if (now == (views_.inode_in_base(directory) ? views_.base->get(row) : std::nullopt)) return;
    // The root of an image is shown under another id.
    DentryRow& entry =
        reply_.entries.emplace_back(DentryRow{shown ? shown->id : directory, number_in(row, 9)});
    if (now) entry.dentry = decode_row<Dentry>(*now);
  }

  void add_removal(InodeId id) {
    if (views_.inode_in_base(id) && !views_.target.get(inode_key(id))) reply_.removed.push_back(id);
  }

  void add_inode(InodeId id, const std::string& key) {
    const std::optional<Inode> now = views_.target.load<Inode>(inode_key(id));
    if (!now) return;
    std::optional<Inode> before = views_.inode_in_base(id);
    // A file that changed under several snapshots is listed under the oldest, so that it is read once.
    if (before && now->type == FileType::regular)
      if (const auto oldest = find_version(state_, {volume_, op_.base}, inode_key(id));
          oldest && oldest->id.value < number_in(key, 9))
        return;
    InodeRow row{*now};
    if (std::optional<FragmentRecord> range = load_fragments(views_.target, id))
      row.range = {range->first, range->end, std::move(range->map)};
    bytes_ += now->target.size() + (row.range ? row.range->map.size() * sizeof(Fragment) : 0);
    if (now->type == FileType::regular) describe_content(row, before);
    add_xattrs(row, before && before->type == now->type, key);
    if (before) before->accessed = now->accessed;
    if (before != now || row.range || row.clears_xattrs || !row.xattrs.empty())
      reply_.inodes.push_back(std::move(row));
  }

  void describe_content(InodeRow& row, const std::optional<Inode>& before) {
    const Inode& file = row.inode;
    const bool is_known = before && before->born == file.born && before->type == file.type;
    if (is_known && before->data_version == file.data_version && before->size == file.size) return;
    row.object = replica::load_tracking(state_, volume_, {file.id, file.born}).id;
    const bool is_truncated =
        is_known && before->extent_generation != file.extent_generation && file.size < before->size / 2;
    row.content =
        is_known && !is_truncated && file.size > kInlineMax ? ContentChange::windows : ContentChange::all;
    if (row.content == ContentChange::windows) row.old_size = before->size;
    if (file.size > kInlineMax) return;
    const auto extent = views_.target.load<Extent>(extent_key(file.id, file.extent_generation, file.size));
    const auto* data = extent && extent->offset == 0 ? std::get_if<InlineData>(&extent->content) : nullptr;
    if (data != nullptr) row.checksum = codec::hash_with({}, data->bytes);
    bytes_ += file.size;  // the receiver stores them in one command
  }

  void add_xattrs(InodeRow& row, bool is_in_base, const std::string& key) {
    const std::string prefix = xattrs_key(row.inode.id);
    const std::vector<KeyValue> all = read_rows(views_.target, prefix, kAllRows);
    const auto is_same = [](const KeyValue& a, const KeyValue& b) {
      return a.key == b.key && a.value == b.value;
    };
    if (is_in_base && std::ranges::equal(all, read_rows(*views_.base, prefix, kAllRows), is_same)) return;
    const std::string first = key == op_.from.key ? op_.from.xattr : "";
    row.clears_xattrs = is_in_base && first.empty();
    for (const KeyValue& xattr : all) {
      std::string name = xattr.key.substr(prefix.size());
      if (name < first) continue;
      if (bytes_ >= kChangedBytesPerPage && !row.xattrs.empty()) {
        cursor_ = key;
        reply_.next.xattr = std::move(name);
        return;
      }
      bytes_ += xattr.key.size() + xattr.value.size();
      row.xattrs.emplace(std::move(name), xattr.value);
    }
  }

  const ReadContext& state_;
  const ListChangedRows& op_;
  const VolumeId volume_;
  const SnapshotPair& views_;
  std::string cursor_;
  std::size_t bytes_ = 0;
  ListChangedRows::Reply reply_;
};

Result<ListChangedRows::Reply> list_changed_rows(const ReadContext& state, const ListChangedRows& op) {
  TRY_ASSIGN(const SnapshotPair views, SnapshotPair::open(state, op.target, op.base));
  return RowLister(state, op, views).run();
}

// By their end.
using ExtentPage = std::map<u64, Extent>;

ExtentPage read_extent_page(const View& view, const Inode& file, u64 from, std::optional<u64>& next) {
  ExtentPage page;
  scan_extents(view, file, from, file.size, [&](Extent extent, std::size_t) {
    const u64 end = extent.offset + extent.length;
    page[end] = std::move(extent);
    if (page.size() == kChangedRowsPerPage) next = std::min(end, next.value_or(end));
    return page.size() < kChangedRowsPerPage;
  });
  return page;
}

// Within a generation, only extents with a version since the base can differ.
std::array<ExtentPage, 2> read_versioned_extents(const ReadContext& state, const SnapshotPair& views,
                                                 const ListChangedWindows& op, u64 generation,
                                                 std::optional<u64>& next) {
  const VolumeId volume = stored_ref(op.target).volume;
  const std::string prefix = versions_prefix(volume, extents_key(op.inode, generation));
  std::array<ExtentPage, 2> pages;
  next = op.from;
  for (std::size_t seen = 0; seen < kChangedRowsPerPage; ++seen) {
    const auto version = first_row(
        state, prefix, versions_prefix(volume, extent_key(op.inode, generation, *next) + kAfterKey));
    if (!version) {
      next.reset();
      break;
    }
    const std::string row = VersionKey::decode(version->key).row;
    next = number_in(row, 17);
    if (auto extent = views.base->load<Extent>(row)) pages[0][*next] = std::move(*extent);
    if (auto extent = views.target.load<Extent>(row)) pages[1][*next] = std::move(*extent);
  }
  return pages;
}

Result<ListChangedWindows::Reply> list_changed_windows(const ReadContext& state,
                                                       const ListChangedWindows& op) {
  TRY_ASSIGN(const SnapshotPair views, SnapshotPair::open(state, op.target, op.base));
  const std::optional<Inode> now = views.target.load<Inode>(inode_key(op.inode));
  if (!now || now->type != FileType::regular) return fail(Errc::invalid_argument);
  const std::optional<Inode> before = views.inode_in_base(op.inode);
  ListChangedWindows::Reply reply;
  std::array<ExtentPage, 2> pages;
  if (before && before->extent_generation == now->extent_generation) {
    pages = read_versioned_extents(state, views, op, now->extent_generation, reply.next);
  } else {
    if (before) pages[0] = read_extent_page(*views.base, *before, op.from, reply.next);
    pages[1] = read_extent_page(views.target, *now, op.from, reply.next);
  }
  for (ExtentPage& page : pages)
    for (auto& [end, extent] : page)
      if (auto* chunk = std::get_if<ChunkRef>(&extent.content)) chunk->hint = {};
  std::set<u64> windows;
  for (std::size_t side = 0; side < pages.size(); ++side)
    for (const auto& [end, extent] : pages[side]) {
      const auto other = pages[1 - side].find(end);
      if (end > reply.next.value_or(end) || (other != pages[1 - side].end() && other->second == extent))
        continue;
      for (u64 at = extent.offset - extent.offset % kChangeWindowBytes; at < end; at += kChangeWindowBytes)
        windows.insert(at);
    }
  reply.offsets.assign(windows.begin(), windows.end());
  return reply;
}

}  // namespace
}  // namespace history

void register_changed_rows(OperationTable& table) {
  table.query<ListChangedRows>(history::list_changed_rows, claims_nothing);
  table.query<ListChangedWindows>(history::list_changed_windows, claims_nothing);
}

}  // namespace claudefs::meta
