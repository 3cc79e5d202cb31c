// Finds the parts of the two sides that may be sites of one volume. docs/decisions/0132-sync-overlap.md#sites
#include <ranges>

#include "client/snapshot_inode.h"
#include "meta/recovery_points.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

constexpr std::size_t kRootNames = 16;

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

// Adds the tree of `directory`, or of its entry `name` if that is not empty, unless it is certainly not
// paired.
Task<void> add_tree(std::vector<VolumeTree>* trees, Side directory, std::string name, std::string prefix) {
  std::optional<VolumeDirectory> found = co_await directory.endpoint->locate(directory.path);
  if (!found || found->site.is_paired == false) co_return;
  VolumeTree tree{std::move(*found), std::move(prefix)};
  // The kernel's paths are stale after a rename elsewhere, and a given path may have links.
  const std::string& likely = tree.directory.likely_path;
  if (!likely.empty()) tree.path = name.empty() ? likely : likely + name + "/";
  const std::optional<Entry> there = co_await find_in_volume(&tree, likely);
  tree.is_confirmed = is_unreplaced(tree.directory.entry, there);
  trees->push_back(std::move(tree));
}

// `directory` is the top of a transfer whose root is a directory. Each mount inside it is a tree of its own.
// Only those that the source has, too, are ever entered. Others may belong to a cluster that is down.
Task<void> add_trees(const Run& run, std::vector<VolumeTree>* trees, Side directory, Item root) {
  const std::string prefix = root.path.empty() ? "" : root.path + "/";
  co_await add_tree(trees, directory, "", prefix);
  const std::vector<InnerMount> mounts =
      co_await directory.endpoint->inner_mounts(directory.path, root.path, &run.options.filter);
  for (const auto& [path, is_volume] : mounts) {
    if (!is_volume) continue;
    const Result<Entry> source = co_await look_up(root.from, prefix + path, true);
    if (source || source.error().code != Errc::not_found)
      co_await add_tree(trees, {directory.endpoint, directory.path + "/" + path}, "", prefix + path);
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

// The copy reports any error.
Task<void> read_root_names(Run& run, Item root) {
  const Result<FolderPtr> folder = co_await root.from->open(root.source);
  if (!folder) co_return;
  const Result<std::vector<Entry>> page = co_await (*folder)->list();
  if (!page) co_return;
  for (const Entry& entry : *page | std::views::take(kRootNames))
    run.replicas.root_names.push_back(entry.name);
}

}  // namespace

Task<std::optional<Entry>> find_in_volume(const VolumeTree* tree, std::string path) {
  const VolumeDirectory& directory = tree->directory;
  if (!directory.root || path.empty()) co_return std::nullopt;
  Result<Entry> entry = co_await look_up(directory.root.get(), path.substr(1), false);
  if (!entry || entry->device != directory.entry.device) co_return std::nullopt;
  co_return std::move(*entry);
}

Task<void> find_site_pairs(Run& run, Item root, std::string source_directory, Side destination) {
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
  if (!replicas.pairs.empty() && root.source.is_directory()) co_await read_root_names(run, root);
}

}  // namespace claudefs::migrate
