// Checks inodes against directory entries: every entry leads to an inode, every inode has as many names as it
// says, and directories count their entries rightly. What looks wrong is looked at again after all messages
// between shards have arrived, until it has not changed during a look.
#include <algorithm>
#include <set>

#include "base/mutant.h"
#include "data/detail/fsck/run.h"
#include "meta/image_ids.h"
#include "meta/names.h"
#include "meta/snapshots.h"
#include "meta/volumes.h"

namespace claudefs::data {
namespace {

using namespace std::chrono_literals;
using runtime::Task;

constexpr int kNamePasses = 4;
constexpr u64 kBytesPerInode = 1024;

struct Names {
  u64 count = 0;
  InodeId directory{};  // one directory with a name of it
  std::string name;
  meta::FileType type = meta::FileType::none;
};
struct Content {
  u64 entries = 0;
  u64 directories = 0;
  u64 first = ~u64{0}, last = 0;  // cookies
};
// A fragment counts as its directory.
InodeId directory_of(const std::map<InodeId, meta::AuditInodesReply::Row>& inodes, InodeId id) {
  const auto row = inodes.find(id);
  return row == inodes.end() ? id : meta::directory_of(row->second.inode);
}
struct Seen {
  std::map<VolumeId, meta::Volume> volumes;
  std::vector<VolumeId> flattening;      // clones that do not have all their entries yet
  std::map<InodeId, std::string> roots;  // of those that are not being deleted
  std::map<InodeId, meta::AuditInodesReply::Row> inodes;
  std::map<InodeId, Names> names;
  std::map<InodeId, Content> contents;
  std::map<InodeId, meta::FragmentMap> fragments;  // of split directories; none of one that is gone
};

// The inodes of one pass: first the whole slice, then what looked wrong in it.
struct Selection {
  Slice& slice;
  std::set<InodeId> wanted;
  bool contains(InodeId id) const { return wanted.empty() ? slice.contains(id) : wanted.contains(id); }
};

Task<Result<void>> read_inodes(FsckRun& run, const Slice& slice,
                               std::function<void(meta::AuditInodesReply::Row&)> take) {
  for (u16 shard = 0; shard < run.shards(); ++shard) {
    run.progress({slice.label("names") + ": inodes of shard", shard, run.shards()});
    Pages<meta::AuditInodes> pages(run.router, ShardId{shard});
    while (co_await pages.next()) std::ranges::for_each(pages.page.rows, take);
  }
  co_return Result<void>();
}

Task<Result<void>> read_inodes_before(FsckRun& run, Seen& seen, Selection& selection) {
  return read_inodes(run, selection.slice, [&](meta::AuditInodesReply::Row& row) {
    const InodeId id = row.inode.id;
    if (selection.contains(id)) seen.inodes[id] = std::move(row);
    if (selection.wanted.empty()) selection.slice.fit(seen.inodes);
  });
}

// An inode is judged with its directory and its fragments, which may be in other slices.
Task<Result<void>> read_inodes_after(FsckRun& run, Seen& seen, const Selection& selection) {
  std::set<InodeId> directories;
  for (const auto& [id, names] : seen.names) directories.insert(names.directory);
  co_return co_await read_inodes(run, selection.slice, [&](meta::AuditInodesReply::Row& row) {
    const InodeId id = row.inode.id;
    if (selection.contains(id) || directories.contains(id) ||
        selection.contains(meta::directory_of(row.inode)))
      seen.inodes[id] = std::move(row);
  }).result();
}

void count_inodes(FsckRun& run, const std::map<InodeId, meta::AuditInodesReply::Row>& inodes) {
  for (const auto& [id, row] : inodes) {
    if (meta::is_image(row.inode.volume)) continue;
    run.report.split_directories += is_split(row.inode) ? 1 : 0;
    ++(is_fragment(row.inode) ? run.report.fragments : run.report.inodes);
  }
}

Task<Result<void>> read_entries(FsckRun& run, Seen& seen, const Selection& selection, bool count) {
  for (u16 shard = 0; shard < run.shards(); ++shard) {
    run.progress({selection.slice.label("names") + ": entries of shard", shard, run.shards()});
    Pages<meta::AuditDentries> pages(run.router, ShardId{shard});
    while (co_await pages.next()) {
      if (count) run.report.entries += pages.page.rows.size();
      for (meta::AuditDentriesReply::Row& row : pages.page.rows) {
        if (selection.contains(row.directory)) {
          Content& content = seen.contents[row.directory];
          ++content.entries;
          content.first = std::min(content.first, row.cookie);
          content.last = std::max(content.last, row.cookie);
          content.directories += row.dentry.type == meta::FileType::directory ? 1 : 0;
        }
        if (selection.contains(row.dentry.inode)) {
          Names& names = seen.names[row.dentry.inode];
          ++names.count;
          names.directory = row.directory;
          names.name = std::move(row.dentry.name);
          names.type = row.dentry.type;
        }
      }
    }
  }
  co_return Result<void>();
}

// What is wrong with an inode and its names; empty: nothing.
struct Wrong {
  std::string kind;
  std::string text;
};
// True if the directory's volume is being deleted. Then its entries and what they lead to disappear piece by
// piece. A recovery image changes in the same way.
bool is_deleted(const Seen& seen, InodeId directory) {
  const auto row = seen.inodes.find(directory);
  if (row == seen.inodes.end()) return false;
  if (meta::is_image(row->second.inode.volume)) return true;
  const auto volume = seen.volumes.find(row->second.inode.volume);
  return volume != seen.volumes.end() && volume->second.state == meta::VolumeState::deleting;
}

// Checks that a fragment is where its directory's map says, and that entries are in their ranges.
std::optional<Wrong> judge_range(const Seen& seen, const meta::Inode& inode, const Content& held) {
  if (!is_split(inode) && !is_fragment(inode)) return std::nullopt;
  const InodeId directory = meta::directory_of(inode);
  const auto map = seen.fragments.find(directory);
  if (map == seen.fragments.end())
    return Wrong{"fragment", fmt::format("{:#x} is a fragment of directory {:#x}, which is not there",
                                         inode.id.value, directory.value)};
  u64 first = 0;
  auto next = map->second.begin();
  if (is_fragment(inode)) {
    next = std::ranges::find(map->second, inode.id, &meta::Fragment::inode);
    if (next == map->second.end())
      return Wrong{"fragment", fmt::format("{:#x} is no fragment of directory {:#x} and says so",
                                           inode.id.value, directory.value)};
    first = (next++)->first;
  }
  const u64 end = next == map->second.end() ? ~u64{0} : next->first;
  if (held.entries != 0 && (held.first < first || held.last >= end))
    return Wrong{"fragment", fmt::format("{:#x}, of directory {:#x}, has entries of another fragment's range",
                                         inode.id.value, directory.value)};
  return std::nullopt;
}

std::optional<Wrong> judge(const Seen& seen, InodeId id, const meta::AuditInodesReply::Row* row,
                           const Names* names, const Content* content) {
  const u64 count = names == nullptr ? 0 : names->count;
  if (row == nullptr) {
    if (const auto root = seen.roots.find(id); root != seen.roots.end())
      return Wrong{"volume", fmt::format("volume '{}' has lost its root {:#x}", root->second, id.value)};
    if (count != 0 && is_deleted(seen, names->directory)) return std::nullopt;
    if (count != 0)
      return Wrong{"entry",
                   fmt::format("entry '{}' of directory {:#x} leads to inode {:#x}, which is not there",
                               names->name, names->directory.value, id.value)};
    if (content != nullptr && content->entries != 0)
      return Wrong{"directory", fmt::format("{} entries are in directory {:#x}, which is not there",
                                            content->entries, id.value)};
    return std::nullopt;
  }
  const meta::Inode& inode = row->inode;
  if (meta::is_image(inode.volume)) return std::nullopt;
  const auto volume = seen.volumes.find(inode.volume);
  if (volume == seen.volumes.end())
    return Wrong{"volume", fmt::format("inode {:#x} is of volume {}, which is not there", id.value,
                                       inode.volume.value)};
  if (volume->second.state == meta::VolumeState::deleting) return std::nullopt;
  if (std::ranges::count(seen.flattening, inode.volume) != 0) return std::nullopt;
  const bool root = id == volume->second.root;
  const auto directory = names == nullptr ? seen.inodes.end() : seen.inodes.find(names->directory);
  if (directory != seen.inodes.end() && directory->second.inode.volume != inode.volume)
    return Wrong{"volume", fmt::format("entry '{}' of directory {:#x} leads to inode {:#x} of another volume",
                                       names->name, names->directory.value, id.value)};
  if (names != nullptr && names->type != inode.type)
    return Wrong{"entry",
                 fmt::format("entry '{}' of directory {:#x} says that inode {:#x} is of another type",
                             names->name, names->directory.value, id.value)};
  if (inode.type == meta::FileType::directory) {
    const Content held = content == nullptr ? Content{} : *content;
    if (!root && count != 1 && !is_fragment(inode))
      return Wrong{"links", fmt::format("directory {:#x} has {} names", id.value, count)};
    const InodeId in = names == nullptr ? InodeId{} : directory_of(seen.inodes, names->directory);
    if (!root && !is_fragment(inode) && in != inode.parent)
      return Wrong{"directory", fmt::format("directory {:#x} is in {:#x} and says {:#x}", id.value, in.value,
                                            inode.parent.value)};
    if (inode.size != held.entries || inode.nlink != 2 + held.directories)
      return Wrong{"directory",
                   fmt::format("directory {:#x} counts {} entries and {} links; there are {} and {}",
                               id.value, inode.size, inode.nlink, held.entries, 2 + held.directories)};
    return judge_range(seen, inode, held);
  }
  if (inode.nlink != count)
    return Wrong{"links",
                 fmt::format("inode {:#x} says {} links, {} entries name it", id.value, inode.nlink, count)};
  if (count == 0 && !row->orphan)
    return Wrong{"links", fmt::format("inode {:#x} has no name and does not wait to be purged", id.value)};
  return std::nullopt;
}

template <class Map>
auto find_in(const Map& map, InodeId id) {
  const auto it = map.find(id);
  return it == map.end() ? nullptr : &it->second;
}

// The directory, or the fragment of it that has the name's range.
Task<InodeId> place_of(FsckRun& run, InodeId directory, std::string name) {
  const Result<meta::ReadFragments::Reply> map =
      co_await run.router.call(directory.shard(), meta::ReadFragments(directory)).result();
  InodeId place = directory;
  if (!map || CFS_MUTANT(data_fsck_knows_no_fragments)) co_return place;
  for (const meta::Fragment& fragment : map->fragments)
    if (fragment.first <= meta::cookie_of(name)) place = fragment.inode;
  co_return place;
}

Task<bool> repair(FsckRun& run, const Seen& seen, InodeId id, const meta::AuditInodesReply::Row* row,
                  const Names* names, const Content* content) {
  if (row == nullptr) {
    if (names == nullptr || seen.roots.contains(id))
      co_return false;  // the directory is gone too; the inodes of its entries are found by themselves
    meta::RepairDentry op;
    op.directory = names->directory;
    op.name = names->name;
    op.leads_to = id;
    co_return (co_await run.router.call(op.directory.shard(), op).result()).has_value();
  }
  const auto volume = seen.volumes.find(row->inode.volume);
  if (volume == seen.volumes.end()) co_return false;
  const InodeId root = volume->second.root;
  const bool directory = row->inode.type == meta::FileType::directory;
  const bool fragment = is_fragment(row->inode);
  u64 count = names == nullptr ? 0 : names->count;
  meta::RepairInode op;
  op.inode = id;
  op.if_changed = row->inode.changed;
  if (count == 0 && id != root && !fragment) {
    meta::RepairDentry add;
    add.name = fmt::format("lost+found.{:x}", id.value);
    add.directory = co_await place_of(run, root, add.name);
    add.leads_to = id;
    add.type = row->inode.type;
    add.add = true;
    if (!co_await run.router.call(add.directory.shard(), add).result()) co_return false;
    count = 1;
    if (directory) op.parent = root;
  } else if (directory && names != nullptr) {
    op.parent = directory_of(seen.inodes, names->directory);
  }
  const Content held = content == nullptr ? Content{} : *content;
  op.nlink = static_cast<u32>(directory ? 2 + held.directories : count);
  if (directory) op.size = held.entries;
  co_return (co_await run.router.call(id.shard(), op).result()).has_value();
}

// Reads the maps after everything else. What has changed meanwhile is looked at again.
Task<Result<void>> read_fragments(FsckRun& run, Seen& seen) {
  std::set<InodeId> directories;
  for (const auto& [id, row] : seen.inodes) {
    if (meta::is_image(row.inode.volume)) continue;
    if (is_split(row.inode) || is_fragment(row.inode)) directories.insert(meta::directory_of(row.inode));
  }
  for (const InodeId directory : directories) {
    Result<meta::ReadFragments::Reply> reply =
        co_await run.router.call(directory.shard(), meta::ReadFragments(directory)).result();
    if (!reply && reply.error().code != Errc::stale) co_return fail(reply.error());
    if (reply) seen.fragments[directory] = std::move(reply->fragments);
  }
  co_return Result<void>();
}

// Finds a fragment that a map names but that does not exist.
std::optional<Wrong> judge_maps(const Seen& seen, InodeId directory, const std::set<InodeId>& wanted) {
  const auto map = seen.fragments.find(directory);
  if (map == seen.fragments.end()) return std::nullopt;
  for (const meta::Fragment& fragment : map->second)
    if ((wanted.empty() || wanted.contains(fragment.inode)) && !seen.inodes.contains(fragment.inode))
      return Wrong{"fragment", fmt::format("fragment {:#x} of directory {:#x} is not there",
                                           fragment.inode.value, directory.value)};
  return std::nullopt;
}

Task<Result<void>> check_names_in(FsckRun& run, Slice& slice) {
  Selection selection{slice, {}};
  std::set<InodeId>& wanted = selection.wanted;
  for (int number = 0; number < kNamePasses; ++number) {
    co_await run.settle();
    const auto clones = co_await run.router.call(ShardId{0}, meta::ListClones()).result();
    if (!clones && clones.error().code != Errc::unsupported) co_return fail(clones.error());
    Seen before;
    co_await read_inodes_before(run, before, selection);
    if (number == 0) count_inodes(run, before.inodes);
    co_await run.settle();
    Seen seen;
    if (clones) seen.flattening = clones->volumes;
    const bool is_first = number == 0 && slice.is_first();
    co_await read_entries(run, seen, selection, is_first);
    co_await run.settle();
    co_await read_inodes_after(run, seen, selection);
    co_await read_fragments(run, seen);
    // Read this after the inodes, because the record of a volume is there before its root.
    const meta::ListVolumesReply volumes = co_await run.router.call(ShardId{0}, meta::ListVolumes());
    std::set<InodeId> all, again;
    for (const meta::Volume& volume : volumes.volumes) {
      seen.volumes[volume.id] = volume;
      if (volume.state == meta::VolumeState::deleting) continue;
      seen.roots[volume.root] = volume.name;
      all.insert(volume.root);
    }
    for (const auto& [id, row] : seen.inodes) all.insert(id);
    for (const auto& [id, row] : before.inodes) all.insert(id);
    for (const auto& [id, names] : seen.names) all.insert(id);
    for (const auto& [id, content] : seen.contents) all.insert(id);
    for (const InodeId id : all) {
      if (!slice.contains(id) || !selection.contains(id)) continue;
      const auto* row = find_in(seen.inodes, id);
      const auto* former = find_in(before.inodes, id);
      const Names* names = find_in(seen.names, id);
      const Content* content = find_in(seen.contents, id);
      std::optional<Wrong> wrong = judge(seen, id, row, names, content);
      if (!wrong) wrong = judge_maps(seen, id, wanted);
      if (!wrong) continue;
      // To see it once is not enough: it may have changed between two reads. It has not if the inode is the
      // same before and after, and if the entry still leads nowhere the next time.
      const bool stood_still =
          (row == nullptr) == (former == nullptr) &&
          (row == nullptr ||
           (row->inode.changed == former->inode.changed && row->inode.nlink == former->inode.nlink &&
            row->inode.size == former->inode.size && row->inode.flags == former->inode.flags));
      if (!stood_still || number < 2) {
        again.insert(id);
        if (names != nullptr) again.insert(names->directory);
        if (row != nullptr) again.insert(meta::directory_of(row->inode));
        if (const auto map = seen.fragments.find(id); map != seen.fragments.end())
          for (const meta::Fragment& fragment : map->second) again.insert(fragment.inode);
        continue;
      }
      const bool can_mend = wrong->kind != "fragment";
      bool repaired = run.options.repair && can_mend;
      if (repaired) repaired = co_await repair(run, seen, id, row, names, content);
      run.found(wrong->kind, wrong->text, repaired);
    }
    wanted = std::move(again);
    if (wanted.empty()) co_return Result<void>();
    if (number + 1 < kNamePasses) co_await run.env.executor().sleep(500ms);
  }
  run.report.undecided += wanted.size();
  co_return Result<void>();
}

}  // namespace

Task<Result<void>> check_names(FsckRun& run) {
  Slice slice(run.options.memory_bytes, kBytesPerInode);
  do {
    co_await check_names_in(run, slice);
  } while (slice.advance());
  co_return Result<void>();
}

}  // namespace claudefs::data
