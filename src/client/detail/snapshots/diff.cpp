// The difference of two snapshots, from the inodes that shards have saved between them.
#include "client/detail/snapshots/admin.h"
#include "runtime/scope.h"

namespace claudefs::client {
namespace {

using runtime::Task;

struct DescribedInode {
  std::optional<Inode> inode;
  u64 xattr_hash = 0;
  std::set<std::pair<InodeId, std::string>> links;  // directory and name

  bool lacks_links() const {
    if (!inode || is_fragment(*inode)) return false;
    return links.size() < (inode->type != FileType::directory ? inode->nlink
                           : inode->parent != InodeId{}       ? 1
                                                              : 0);
  }
};
using DescribedInodes = std::map<InodeId, DescribedInode>;

// One of the two snapshots.
class DiffSide {
 public:
  DiffSide(const SnapshotAdmin& admin, meta::SnapshotRef ref) : admin_(admin), ref_(ref) {}

  // Also learns the directories above them.
  Task<Result<DescribedInodes>> describe(std::set<InodeId> ids) {
    const DescribedInodes described = co_await find_with_links(std::move(ids));
    for (DescribedInodes level = described; !level.empty();) {
      std::set<InodeId> parents;
      for (const auto& [id, each] : level)
        for (const auto& [directory, name] : each.links)
          if (!directories_.contains(directory)) parents.insert(directory);
      level = co_await find_with_links(std::move(parents));
      directories_.insert(level.begin(), level.end());
    }
    co_return described;
  }

  std::string path_of(std::pair<InodeId, std::string> link) const {
    std::string path = link.second;
    for (std::size_t depth = 0; depth < directories_.size(); ++depth) {  // damage could make a cycle
      const DescribedInode& directory = directories_.at(link.first);
      if (directory.links.empty()) break;
      link = *directory.links.begin();
      path.insert(0, link.second + "/");
    }
    return path;
  }
  meta::Time birth_of(InodeId directory) const {
    return directories_.at(directory).inode.value_or(Inode{}).born;
  }

 private:
  using ByShard = std::map<ShardId, std::vector<InodeId>>;

  // A name is mostly in the shard of its inode or of the parent, but can be in any.
  Task<Result<DescribedInodes>> find_with_links(std::set<InodeId> ids) {
    DescribedInodes found;
    ByShard own, parents, all;
    for (const InodeId id : ids) own[id.shard()].push_back(id);
    co_await ask_shards(std::move(own), &found);
    for (const InodeId id : ids)
      if (found[id].lacks_links() && found[id].inode->type == FileType::directory)
        parents[found[id].inode->parent.shard()].push_back(id);
    co_await ask_shards(std::move(parents), &found);
    for (const auto& [id, each] : found)
      for (u16 shard = 0; each.lacks_links() && shard < admin_.files.shard_count(); ++shard)
        all[ShardId{shard}].push_back(id);
    co_await ask_shards(std::move(all), &found);
    for (const auto& [id, each] : found)
      if (each.lacks_links())
        co_return fail(Errc::corrupt,
                       fmt::format("the snapshot lacks a name of inode {:#x}; run `claudefs fsck`", id));
    co_return found;
  }

  Task<Result<void>> ask_shards(ByShard ids, DescribedInodes* found) {
    std::vector<Task<Result<void>>> calls;
    for (auto& [shard, its] : ids) calls.push_back(ask_shard(shard, std::move(its), found));
    for (auto& done : co_await runtime::join_all(admin_.env.executor(), std::move(calls)))
      co_await std::move(done);
    co_return Result<void>();
  }

  Task<Result<void>> ask_shard(ShardId shard, std::vector<InodeId> ids, DescribedInodes* found) {
    while (!ids.empty()) {
      meta::DescribeInodes::Reply reply = co_await admin_.router.call(shard, meta::DescribeInodes(ref_, ids));
      for (const auto& [inode, xattr_hash] : reply.inodes) {
        (*found)[inode.id].inode = inode;
        (*found)[inode.id].xattr_hash = xattr_hash;
      }
      for (auto& link : reply.links) (*found)[link.inode].links.emplace(link.directory, std::move(link.name));
      ids.erase(ids.begin(), ids.begin() + std::min<std::ptrdiff_t>(reply.done, std::ssize(ids)));
      if (reply.done != 0) continue;
      admin_.progress("waiting for the index of names, which follows the first snapshot", 0, 0);
      co_await admin_.env.executor().sleep(std::chrono::milliseconds(200));
    }
    co_return Result<void>();
  }

  const SnapshotAdmin& admin_;
  meta::SnapshotRef ref_;
  DescribedInodes directories_;
};

// Ignores access times, and of a directory what follows from its entries.
bool has_changed(const DescribedInode& before, const DescribedInode& after) {
  const Inode &a = *before.inode, &b = *after.inode;
  if (std::tie(a.mode, a.uid, a.gid, before.xattr_hash) != std::tie(b.mode, b.uid, b.gid, after.xattr_hash))
    return true;
  return a.type != FileType::directory &&
         std::tie(a.data_version, a.size, a.modified) != std::tie(b.data_version, b.size, b.modified);
}

struct Differ {
  using Kind = SnapshotChange::Kind;

  void add(SnapshotChange change) {
    if (is_at_or_below(change.path, top) ||
        (change.kind == Kind::renamed && is_at_or_below(change.old_path, top)))
      changes.push_back(std::move(change));
  }

  void compare(const DescribedInode& before, const DescribedInode& after) {
    // Directories reuse ids.
    const bool same = before.inode && after.inode && before.inode->born == after.inode->born;
    const auto stays = [&](const auto& link) {
      return same && before.links.contains(link) && after.links.contains(link) &&
             from.birth_of(link.first) == to.birth_of(link.first);
    };
    const bool changed = same && !is_fragment(*after.inode) && has_changed(before, after);
    if (changed && after.links.empty()) add({"", Kind::changed, FileType::directory, {}});
    std::vector<std::string> gone;
    for (const auto& link : before.links)
      if (!stays(link)) gone.push_back(from.path_of(link));
    for (const auto& link : after.links) {
      const std::string path = to.path_of(link);
      if (!stays(link) && (!same || gone.empty())) {
        add({path, Kind::created, after.inode->type, {}});
        continue;
      }
      if (changed) add({path, Kind::changed, after.inode->type, {}});
      if (stays(link)) continue;
      add({path, Kind::renamed, after.inode->type, std::move(gone.back())});
      gone.pop_back();
    }
    for (std::string& path : gone) add({std::move(path), Kind::removed, before.inode->type, {}});
  }

  DiffSide from, to;
  std::string top;
  std::vector<SnapshotChange> changes;
};

Task<Result<std::vector<SnapshotChange>>> diff_snapshots(const SnapshotAdmin* admin, meta::SnapshotRef from,
                                                         meta::SnapshotRef to, std::string top) {
  std::set<InodeId> inodes;
  for (u16 shard = 0; shard < admin->files.shard_count(); ++shard) {
    admin->progress("reading changes of shards", shard, admin->files.shard_count());
    meta::ListChangedInodes request{std::min(from, to), std::max(from, to).id, {}};
    do {
      meta::ListChangedInodes::Reply page = co_await admin->router.call(ShardId{shard}, request);
      inodes.insert(page.inodes.begin(), page.inodes.end());
      request.from = std::move(page.next);
    } while (!request.from.empty());
  }
  Differ differ{{*admin, from}, {*admin, to}, std::move(top), {}};
  for (const u64 total = inodes.size(); !inodes.empty();) {
    admin->progress("comparing files", total - inodes.size(), total);
    std::set<InodeId> batch;
    while (!inodes.empty() && batch.size() < meta::kMaxSnapshotBatch)
      batch.insert(inodes.extract(inodes.begin()));
    const DescribedInodes before = co_await differ.from.describe(batch);
    const DescribedInodes after = co_await differ.to.describe(batch);
    for (const InodeId id : batch) differ.compare(before.at(id), after.at(id));
  }
  // Where a name has got another file, its removal comes first.
  std::ranges::sort(differ.changes, [](const SnapshotChange& a, const SnapshotChange& b) {
    return std::tie(a.path, b.kind) < std::tie(b.path, a.kind);
  });
  co_return std::move(differ.changes);
}

}  // namespace

const char* name_of(SnapshotChange::Kind kind) {
  constexpr std::array kNames{"created", "changed", "renamed", "removed"};
  return kNames.at(static_cast<std::size_t>(kind));
}

Task<Result<std::vector<SnapshotChange>>> SnapshotAdmin::diff(std::string from, std::string to,
                                                              std::string path) const {
  const meta::Snapshot older = co_await find(std::move(from));
  path = co_await path_in_snapshot(older, path);
  auto step = to.empty() ? create("", "", true) : find(to);
  const meta::Snapshot newer = co_await std::move(step);
  path = co_await path_in_snapshot(newer, path);
  auto changes = co_await diff_snapshots(this, older.ref, newer.ref, std::move(path)).result();
  if (to.empty()) (void)co_await remove(std::vector(1, newer.ref.id)).result();  // or it expires
  co_return changes;
}

}  // namespace claudefs::client
