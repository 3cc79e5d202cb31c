// Between two sites of one volume, a deletion or replacement in the destination reaches the source's site
// too. docs/decisions/0132-sync-overlap.md#sites
#include <algorithm>

#include "client/snapshot_inode.h"
#include "meta/names.h"
#include "meta/recovery_points.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

bool lies_below(const std::string& path, const std::string& directory) {
  return path != directory && path.starts_with(directory);
}

// `path` is relative, and each of its names ends with a slash. Follows no symbolic link.
Task<Result<Entry>> look_up(Folder* start, std::string path, bool crosses_mounts) {
  Entry entry = co_await start->stat(".");
  FolderPtr parent;
  for (std::size_t at = 0; at < path.size();) {
    Folder* const above = parent ? parent.get() : start;
    parent = co_await above->open_for_lookups(std::move(entry));
    const std::size_t slash = path.find('/', at);
    entry = co_await parent->stat(path.substr(at, slash - at));
    if (entry.is_mount_point && !crosses_mounts) co_return fail(Errc::busy, "it is a mount point");
    at = slash + 1;
  }
  co_return entry;
}

// The entry at a path of the volume. Nothing if that side cannot show it, for whatever reason.
Task<std::optional<Entry>> find_in_volume(const VolumeTree* tree, std::string path) {
  const VolumeDirectory& directory = tree->directory;
  if (!directory.root || path.empty()) co_return std::nullopt;
  Result<Entry> entry = co_await look_up(directory.root.get(), path.substr(1), false);
  if (!entry || entry->device != directory.entry.device) co_return std::nullopt;
  co_return std::move(*entry);
}

// Adds the tree of `directory`, or of its entry `name` if that is not empty, unless it is certainly not
// paired.
Task<void> add_tree(std::vector<VolumeTree>* trees, Side directory, std::string name, std::string prefix) {
  std::optional<VolumeDirectory> found = co_await directory.endpoint->locate(directory.path);
  if (!found || found->site.is_paired == false) co_return;
  VolumeTree tree{std::move(*found), std::move(prefix), std::nullopt};
  // The kernel's paths are stale after a rename elsewhere, and a given path may have links.
  const std::string& likely = tree.directory.likely_path;
  const std::optional<Entry> there = co_await find_in_volume(&tree, likely);
  if (is_unreplaced(tree.directory.entry, there)) tree.path = name.empty() ? likely : likely + name + "/";
  trees->push_back(std::move(tree));
}

// `directory` is the top of a transfer whose root is a directory. Each mount inside it is a tree of its own.
// Only those that the source has, too, are ever entered. Others may belong to a cluster that is down.
Task<void> add_trees(const Run& run, std::vector<VolumeTree>* trees, Side directory, Item root) {
  const std::string prefix = root.path.empty() ? "" : root.path + "/";
  co_await add_tree(trees, directory, "", prefix);
  const std::vector<std::string> mounts =
      co_await directory.endpoint->inner_volumes(directory.path, root.path, &run.options.filter);
  for (const std::string& mount : mounts) {
    const Result<Entry> source = co_await look_up(root.from, prefix + mount, true);
    if (source || source.error().code != Errc::not_found)
      co_await add_tree(trees, {directory.endpoint, directory.path + "/" + mount}, "", prefix + mount);
  }
}

Task<bool> are_of_one_cluster(const VolumeTree* from, const VolumeTree* to) {
  const VolumeDirectory &one = from->directory, &other = to->directory;
  if (one.site.cluster && other.site.cluster) co_return one.site.cluster == other.site.cluster;
  if (one.entry.device != 0 && one.entry.device == other.entry.device) co_return true;
  for (const VolumeTree* const tree : {from, to}) {
    const std::optional<Entry> here = co_await find_in_volume(from, tree->directory.likely_path);
    const std::optional<Entry> there = co_await find_in_volume(to, tree->directory.likely_path);
    if (here && is_same_directory(*here, there, false)) co_return true;
  }
  co_return false;
}

// A mount of an earlier release does not say whether its volume is paired, but it shows its recovery points.
Task<bool> is_known_as_paired(const VolumeTree* tree) {
  if (tree->directory.site.is_paired) co_return *tree->directory.site.is_paired;
  const std::optional<Entry> entry =
      co_await find_in_volume(tree, fmt::format("/{}/", meta::kSnapshotsDirectory));
  if (!entry || !is_snapshots_directory(*entry)) co_return false;
  const Result<FolderPtr> snapshots = co_await tree->directory.root->open(*entry);
  while (snapshots) {
    const Result<std::vector<Entry>> page = co_await (*snapshots)->list();
    if (!page || page->empty()) break;
    for (const Entry& snapshot : *page)
      if (snapshot.name.starts_with(meta::kRecoveryPointPrefix)) co_return true;
  }
  co_return false;
}

bool contains(const VolumeTree& tree, const std::string& path) {
  return (path + "/").starts_with(tree.prefix);
}

// Where an entry of the transfer lies in the volume, with a final slash. Empty unless both paths are known.
std::optional<std::string> path_in_volume(const SitePair& sites, const std::string& path) {
  if (!sites.from->path || !sites.to->path || !contains(*sites.to, path)) return std::nullopt;
  return *sites.to->path + (path + "/").substr(sites.to->prefix.size());
}

// As within one cluster, a destination inside the source is no part of it.
bool lies_in_source(const SitePair& sites, const std::string& path) {
  return path.starts_with(sites.from->path.value()) &&
         !lies_below(sites.to->path.value(), sites.from->path.value());
}

bool lies_in_nested_source(const SitePair& sites, const std::string& path) {
  return lies_in_source(sites, path) && sites.from->path != sites.to->path;
}

bool may_be_replica(const meta::Inode& one, const meta::Inode& other) {
  return one.type == other.type && one.target == other.target &&
         (one.type != FileType::regular || (one.size == other.size && one.modified == other.modified));
}

// A replica that the sites have moved or changed differently still has one of these. The name of an entry
// that is replaced says nothing, since the source has it in any case.
std::vector<u64> marks_of(const Entry& entry, Removal removal) {
  std::vector<u64> marks;
  if (removal == Removal::deletion) marks.push_back(meta::hash_of_name(entry.name));
  const meta::Inode& inode = entry.inode;
  if (inode.type == FileType::symlink) marks.push_back(meta::hash_of_name("/" + inode.target));
  if (inode.type == FileType::regular)
    marks.push_back(meta::hash_of_name(
        fmt::format("{}/{}/{}", inode.size, inode.modified.seconds, inode.modified.nanoseconds)));
  return marks;
}

// Excluded entries count too, since they have no copy. Of those, it skips mounts and what it may not read.
Task<Result<void>> collect_marks(Run& run, Folder& parent, Entry entry, std::string path, bool is_excluded) {
  co_await run.check_running();
  if (entry.error) co_return fail(*entry.error);
  run.replicas.marks.append_range(marks_of(entry, Removal::deletion));
  if (!entry.is_directory() || (is_excluded && entry.is_mount_point)) co_return Result<void>();
  if (path.size() > kWalkedPathMax) co_return fail(Errc::name_too_long, "a path is longer than 64 KiB");
  const FolderPtr folder = co_await parent.open(std::move(entry));
  for (std::vector<Entry> page = co_await folder->list(); !page.empty(); page = co_await folder->list())
    for (Entry& child : page) {
      std::string below = join_path(path, child.name);
      const bool excluded = run.options.filter.excludes(below, child.is_directory());
      if ((!excluded && run.skips(below, child)) || (child.error && child.error->code == Errc::not_found))
        continue;
      const Result<void> done =
          co_await collect_marks(run, *folder, std::move(child), std::move(below), is_excluded || excluded)
              .result();
      if (done) continue;
      const Errc code = done.error().code;
      if (!excluded && !is_excluded) co_return done;
      if (code != Errc::access_denied && code != Errc::not_found) co_return done;
    }
  co_return Result<void>();
}

Task<Result<bool>> resembles_source(Run& run, Entry entry, Removal removal) {
  Replicas& replicas = run.replicas;
  const runtime::Mutex::Guard alone = co_await replicas.scanning.lock();
  if (!replicas.scanned) {
    replicas.scanned =
        co_await collect_marks(run, *run.source_folder, *run.source_root, replicas.root_path, false).result();
    std::ranges::sort(replicas.marks);
  }
  // Callers take not_found for an entry that is gone.
  if (const Result<void>& scanned = *replicas.scanned; !scanned)
    co_return fail(scanned.error().code == Errc::not_found ? Errc::busy : scanned.error().code,
                   fmt::format("cannot make sure that this is not the source at another site: {}",
                               scanned.error().text));
  co_return std::ranges::any_of(marks_of(entry, removal),
                                [&](u64 mark) { return std::ranges::binary_search(replicas.marks, mark); });
}

std::string_view remedy_for(const SitePair& sites) {
  if (!sites.from->directory.site.is_paired || !sites.to->directory.site.is_paired)
    return "a mount of an earlier release cannot tell, so upgrade it, or use --exclude";
  if (!sites.from->path || !sites.to->path)
    return "name both sides by their full paths, without links, in mounts of the whole volume";
  return "run again after `claudefs site status --wait`, or use one site for both sides";
}

}  // namespace

Task<void> find_replicas(Run& run, Item root, std::string source_directory, Side destination) {
  if (!run.from_posix || !run.to_posix || root.to == nullptr) co_return;
  Replicas& replicas = run.replicas;
  replicas.root_path = root.path;
  const std::string prefix = root.path.empty() ? "" : root.path + "/";
  if (root.source.is_directory())
    co_await add_trees(run, &replicas.source, run.source, root);
  else
    co_await add_tree(&replicas.source, {run.source.endpoint, std::move(source_directory)}, "", prefix);
  if (client::is_in_snapshot(root.source.inode.id))
    std::erase_if(replicas.source, [&](const VolumeTree& tree) { return tree.prefix == prefix; });
  if (replicas.source.empty()) co_return;

  if (const Result<Entry> top = co_await root.to->stat(root.name); top && top->is_directory())
    co_await add_trees(run, &replicas.destination, {destination.endpoint, destination.path + "/" + root.name},
                       root);
  else
    co_await add_tree(&replicas.destination, destination, root.path.empty() ? "" : root.name, prefix);
  for (const VolumeTree& to : replicas.destination)
    for (const VolumeTree& from : replicas.source) {
      const std::string &one = from.directory.site.volume, &other = to.directory.site.volume;
      if (one != other && !one.empty() && !other.empty()) continue;
      if (co_await are_of_one_cluster(&from, &to)) continue;
      bool is_paired = co_await is_known_as_paired(&from);
      if (!is_paired) is_paired = co_await is_known_as_paired(&to);
      replicas.pairs.push_back({&from, &to, is_paired});
    }
}

Result<void> check_outside_replica(const Run& run, const std::string& path) {
  for (const SitePair& sites : run.replicas.pairs)
    if (const auto place = path_in_volume(sites, path);
        place && sites.is_paired && lies_in_nested_source(sites, *place))
      return fail(Errc::invalid_argument,
                  "this is the source at another site, and a change would replicate, so it stays; use one "
                  "site for both sides, or --exclude");
  return {};
}

Task<Result<void>> check_not_replica(Run& run, Entry entry, std::string path, Removal removal) {
  if (entry.name.starts_with(kPartialPrefix)) co_return Result<void>();
  co_await check_outside_replica(run, path);
  for (const SitePair& sites : run.replicas.pairs) {
    if (!contains(*sites.to, path)) continue;
    if (const std::optional<std::string> place = path_in_volume(sites, path)) {
      if (!sites.is_paired && !lies_in_nested_source(sites, *place)) continue;
      if (!lies_in_source(sites, *place)) {
        const std::optional<Entry> there = co_await find_in_volume(sites.from, *place);
        if (there && may_be_replica(entry.inode, there->inode)) continue;
      }
    }
    if (!co_await resembles_source(run, entry, removal)) break;
    co_return fail(
        Errc::invalid_argument,
        fmt::format(
            "this may be a part of the source at another site, and a change would replicate, so it stays; {}",
            remedy_for(sites)));
  }
  co_return Result<void>();
}

}  // namespace claudefs::migrate
