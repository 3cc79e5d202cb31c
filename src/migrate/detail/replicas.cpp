// Between two sites of one volume, a deletion in the destination reaches the source's site too.
// docs/decisions/0132-sync-overlap.md#sites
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

// The entry at a path of the volume. Nothing if `tree` cannot show it, for whatever reason.
Task<std::optional<Entry>> look_up(const VolumeTree& tree, std::string path) {
  if (!tree.top || !path.starts_with(tree.top_path)) co_return std::nullopt;
  Result<Entry> entry = co_await tree.top->stat(".");
  FolderPtr parent;
  for (std::size_t at = tree.top_path.size(); entry && at < path.size();) {
    Result<FolderPtr> opened = co_await (parent ? parent : tree.top)->open(*entry);
    if (!opened) co_return std::nullopt;
    parent = std::move(*opened);
    const std::size_t slash = path.find('/', at);
    entry = co_await parent->stat(path.substr(at, slash - at));
    if (entry && entry->is_mount_point) co_return std::nullopt;
    at = slash + 1;
  }
  if (!entry) co_return std::nullopt;
  co_return std::move(*entry);
}

Task<bool> are_of_one_cluster(const VolumeTree& from, const VolumeTree& to) {
  if (from.site.cluster && to.site.cluster) co_return from.site.cluster == to.site.cluster;
  if (!from.device.empty() && from.device == to.device) co_return true;
  for (const VolumeTree* const tree : {&from, &to}) {
    const std::optional<Entry> one = co_await look_up(from, tree->path);
    const std::optional<Entry> other = co_await look_up(to, tree->path);
    if (one && is_same_directory(*one, other, false)) co_return true;
  }
  co_return false;
}

// A mount of an earlier release does not say whether its volume is paired, but it shows its recovery points.
Task<bool> is_known_as_paired(const VolumeTree& tree) {
  if (tree.site.is_paired) co_return *tree.site.is_paired;
  const std::optional<Entry> entry = co_await look_up(tree, fmt::format("/{}/", meta::kSnapshotsDirectory));
  if (!entry || !is_snapshots_directory(*entry)) co_return false;
  const Result<FolderPtr> snapshots = co_await tree.top->open(*entry);
  while (snapshots) {
    const Result<std::vector<Entry>> page = co_await (*snapshots)->list();
    if (!page || page->empty()) break;
    for (const Entry& snapshot : *page)
      if (snapshot.name.starts_with(meta::kRecoveryPointPrefix)) co_return true;
  }
  co_return false;
}

// Where an entry of the transfer lies in the destination's volume, with a final slash.
std::optional<std::string> path_in_volume(const VolumeTree& tree, const std::string& path) {
  const std::string whole = path + "/";
  if (!whole.starts_with(tree.prefix)) return std::nullopt;
  return tree.path + whole.substr(tree.prefix.size());
}

// As within one cluster, a destination inside the source is no part of it.
bool lies_in_source(const SitePair& sites, const std::string& path) {
  return path.starts_with(sites.from->path) && !lies_below(sites.to->path, sites.from->path);
}

bool lies_in_nested_source(const SitePair& sites, const std::string& path) {
  return lies_in_source(sites, path) && sites.from->path != sites.to->path;
}

bool may_be_replica(const meta::Inode& one, const meta::Inode& other) {
  return one.type == other.type && one.target == other.target &&
         (one.type != FileType::regular || (one.size == other.size && one.modified == other.modified));
}

// A replica that the sites have moved or changed differently still has one of these.
std::vector<u64> marks_of(const Entry& entry) {
  std::vector<u64> marks{meta::hash_of_name(entry.name)};
  const meta::Inode& inode = entry.inode;
  if (inode.type == FileType::regular)
    marks.push_back(meta::hash_of_name(
        fmt::format("{}/{}/{}", inode.size, inode.modified.seconds, inode.modified.nanoseconds)));
  return marks;
}

Task<Result<void>> collect_marks(Run& run, Folder& parent, Entry entry, std::string path,
                                 std::vector<u64>& marks) {
  co_await run.check_running();
  if (entry.error) co_return fail(*entry.error);
  marks.append_range(marks_of(entry));
  if (!entry.is_directory()) co_return Result<void>();
  if (path.size() > kWalkedPathMax) co_return fail(Errc::name_too_long, "a path is longer than 64 KiB");
  const FolderPtr folder = co_await parent.open(std::move(entry));
  for (std::vector<Entry> page = co_await folder->list(); !page.empty(); page = co_await folder->list())
    for (Entry& child : page) {
      std::string below = join_path(path, child.name);
      if (run.skips(below, child) || (child.error && child.error->code == Errc::not_found)) continue;
      co_await collect_marks(run, *folder, std::move(child), std::move(below), marks);
    }
  co_return Result<void>();
}

Task<Result<bool>> resembles_source(Run& run, Entry entry) {
  Replicas& replicas = run.replicas;
  const runtime::Mutex::Guard alone = co_await replicas.scanning.lock();
  if (!replicas.scanned) {
    replicas.scanned =
        co_await collect_marks(run, *run.source_folder, *run.source_root, replicas.root_path, replicas.marks)
            .result();
    std::ranges::sort(replicas.marks);
  }
  // Callers take not_found for an entry that is gone.
  if (const Result<void>& scanned = *replicas.scanned; !scanned)
    co_return fail(scanned.error().code == Errc::not_found ? Errc::busy : scanned.error().code,
                   fmt::format("cannot make sure that this is not the source at another site: {}",
                               scanned.error().text));
  co_return std::ranges::any_of(marks_of(entry),
                                [&](u64 mark) { return std::ranges::binary_search(replicas.marks, mark); });
}

}  // namespace

Task<void> find_replicas(Run& run, Item root, std::string source_directory, Side destination) {
  if (!run.from_posix || !run.to_posix || root.to == nullptr) co_return;
  Replicas& replicas = run.replicas;
  const Filter& filter = run.options.filter;
  replicas.root_path = root.path;
  const std::string source_name = root.source.is_directory() ? root.path : "";
  replicas.source =
      co_await run.source.endpoint->volume_trees(std::move(source_directory), source_name, filter);
  std::erase_if(replicas.source, [&](const VolumeTree& tree) {
    return tree.site.is_paired == false ||
           (tree.prefix.empty() && client::is_in_snapshot(root.source.inode.id));
  });
  if (replicas.source.empty()) co_return;
  const std::string name = root.path.empty() ? "" : root.name;
  replicas.destination = co_await destination.endpoint->volume_trees(destination.path, name, filter);
  for (VolumeTree& to : replicas.destination) {
    if (!root.path.empty()) to.prefix.insert(0, root.path + "/");
    for (const VolumeTree& from : replicas.source) {
      const std::string &one = from.site.volume, &other = to.site.volume;
      if (to.site.is_paired == false || (one != other && !one.empty() && !other.empty())) continue;
      if (co_await are_of_one_cluster(from, to)) continue;
      bool is_paired = co_await is_known_as_paired(from);
      if (!is_paired) is_paired = co_await is_known_as_paired(to);
      replicas.pairs.push_back({&from, &to, is_paired});
    }
  }
}

Result<void> check_outside_replica(const Run& run, const std::string& path) {
  for (const SitePair& sites : run.replicas.pairs)
    if (const auto place = path_in_volume(*sites.to, path);
        place && sites.is_paired && lies_in_nested_source(sites, *place))
      return fail(Errc::invalid_argument,
                  "this is the source at another site, and a change would replicate, so it stays; use one "
                  "site for both sides, or --exclude");
  return {};
}

Task<Result<void>> check_not_replica(Run& run, Entry entry, std::string path) {
  if (entry.name.starts_with(kPartialPrefix)) co_return Result<void>();
  co_await check_outside_replica(run, path);
  for (const SitePair& sites : run.replicas.pairs) {
    const std::optional<std::string> place = path_in_volume(*sites.to, path);
    if (!place || (!sites.is_paired && !lies_in_nested_source(sites, *place))) continue;
    if (!lies_in_source(sites, *place)) {
      const std::optional<Entry> there = co_await look_up(*sites.from, *place);
      if (there && may_be_replica(entry.inode, there->inode)) continue;
    }
    if (!co_await resembles_source(run, entry)) break;
    co_return fail(
        Errc::invalid_argument,
        sites.is_paired
            ? "this may be a part of the source at another site, and its deletion would replicate, "
              "so it stays; run again after `claudefs site status --wait`, or use one site for "
              "both sides"
            : "this may be the source at another site, and a mount of an earlier release cannot "
              "tell, so it stays; upgrade the mounts, or use --exclude");
  }
  co_return Result<void>();
}

}  // namespace claudefs::migrate
