// Between two sites of one volume, a deletion or replacement in the destination reaches the source's site
// too. docs/decisions/0132-sync-overlap.md#sites
#include <algorithm>

#include "meta/names.h"
#include "migrate/detail/run.h"

namespace claudefs::migrate {
namespace {

bool lies_below(const std::string& path, const std::string& directory) {
  return path != directory && path.starts_with(directory);
}

bool contains(const VolumeTree& tree, const std::string& path) {
  return (path + "/").starts_with(tree.prefix);
}

// Where an entry of the transfer lies in the volume, with a final slash. Empty unless both paths are known.
std::optional<std::string> path_in_volume(const SitePair& sites, const std::string& path) {
  if (sites.from->path.empty() || sites.to->path.empty() || !contains(*sites.to, path)) return std::nullopt;
  return sites.to->path + (path + "/").substr(sites.to->prefix.size());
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

// The sites at which this entry of the destination may be a part of the source. Null if paths show that it is
// none.
Task<const SitePair*> find_doubt(const Run& run, Entry entry, std::string path) {
  for (const SitePair& sites : run.replicas.pairs) {
    if (!contains(*sites.to, path)) continue;
    if (!sites.from->is_confirmed || !sites.to->is_confirmed) co_return &sites;
    const std::string place = path_in_volume(sites, path).value();
    if (!sites.is_paired && !lies_in_nested_source(sites, place)) continue;
    if (lies_in_source(sites, place)) co_return &sites;
    const std::optional<Entry> there = co_await find_in_volume(sites.from, place);
    if (!there || !may_be_replica(entry.inode, there->inode)) co_return &sites;
  }
  co_return nullptr;
}

// A replica that the sites have moved or changed differently still has one of these two marks.
u64 name_mark(const Entry& entry) { return meta::hash_of_name(entry.name); }

u64 content_mark(const meta::Inode& inode) {
  if (inode.type != FileType::regular)
    return meta::hash_of_name(
        fmt::format("/{}/{}/{}", std::to_underlying(inode.type), inode.rdev, inode.target));
  return meta::hash_of_name(
      fmt::format("{}/{}/{}", inode.size, inode.modified.seconds, inode.modified.nanoseconds));
}

// Excluded entries count too, since they have no copy. But a listing would wait for an excluded mount in it.
Task<Result<void>> collect_marks(Run& run, Folder& parent, Entry entry, std::string path, bool is_excluded) {
  Replicas& replicas = run.replicas;
  co_await run.check_running();
  if (entry.error) co_return fail(*entry.error);
  replicas.marks.push_back(name_mark(entry));
  if (!entry.is_directory()) replicas.marks.push_back(content_mark(entry.inode));
  if (!entry.is_directory() ||
      (is_excluded && (entry.is_mount_point || replicas.mount_parents.contains(path + "/"))))
    co_return Result<void>();
  if (path.size() > kWalkedPathMax) co_return fail(Errc::name_too_long, "a path is longer than 64 KiB");
  const FolderPtr folder = co_await parent.open(std::move(entry));
  for (std::vector<Entry> page = co_await folder->list(); !page.empty(); page = co_await folder->list())
    for (Entry& child : page) {
      const std::string below = join_path(path, child.name);
      const bool excluded = is_excluded || run.options.filter.excludes(below, child.is_directory());
      if ((!excluded && run.skips(below, child)) || (child.error && child.error->code == Errc::not_found))
        continue;
      const Result<void> done =
          co_await collect_marks(run, *folder, std::move(child), below, excluded).result();
      if (done) continue;
      const Error& error = done.error();
      if (error.code != Errc::access_denied && error.code != Errc::not_found) co_return done;
      if (!excluded) replicas.unread = Error{error.code, fmt::format("{}: {}", below, error.text)};
    }
  co_return Result<void>();
}

Task<Result<void>> scan_source(Run& run) {
  Replicas& replicas = run.replicas;
  const runtime::Mutex::Guard alone = co_await replicas.scanning.lock();
  if (replicas.scanned) co_return *replicas.scanned;
  const Filter nothing_excluded;
  const std::vector<InnerMount> mounts =
      co_await run.source.endpoint->inner_mounts(run.source.path, replicas.root_path, &nothing_excluded);
  for (const InnerMount& mount : mounts) {
    const std::string path = join_path(replicas.root_path, mount.path);
    replicas.mount_parents.insert(path.substr(0, path.rfind('/', path.size() - 2) + 1));
  }
  replicas.scanned =
      co_await collect_marks(run, *run.source_folder, *run.source_root, replicas.root_path, false).result();
  std::ranges::sort(replicas.marks);
  co_return *replicas.scanned;
}

// As without sites, a part of the source that cannot be read stops deletions, but no copies.
Task<Result<bool>> resembles_source(Run& run, Entry entry, const Entry* successor) {
  const Replicas& replicas = run.replicas;
  Result<void> scanned = co_await scan_source(run).result();
  if (scanned && successor == nullptr && replicas.unread) scanned = fail(*replicas.unread);
  // Callers take not_found for an entry that is gone.
  if (!scanned)
    co_return fail(scanned.error().code == Errc::not_found ? Errc::busy : scanned.error().code,
                   fmt::format("cannot make sure that this is not the source at another site: {}",
                               scanned.error().text));
  const auto count = [&](u64 mark) { return std::ranges::equal_range(replicas.marks, mark).size(); };
  if (successor == nullptr && count(name_mark(entry)) != 0) co_return true;
  if (entry.is_directory()) co_return false;
  const u64 content = content_mark(entry.inode);
  const bool is_own = successor != nullptr && content_mark(successor->inode) == content;
  co_return count(content) > (is_own ? 1U : 0U);
}

// Whether `copy` has most of the names of the source's root, and the one that has led the run to it.
Task<Result<bool>> resembles_root(const Run& run, const Item& item, Entry copy) {
  const Replicas& replicas = run.replicas;
  const std::string below = item.path.substr(replicas.root_path.empty() ? 0 : replicas.root_path.size() + 1);
  const FolderPtr folder = co_await item.to->open_for_lookups(std::move(copy));
  const std::optional<Entry> first = co_await find_entry(folder.get(), below.substr(0, below.find('/')));
  if (!first || !first->is_directory()) co_return false;
  std::size_t shared = 0;
  for (const std::string& name : replicas.root_names)
    if (co_await find_entry(folder.get(), name)) ++shared;
  co_return 2 * shared > replicas.root_names.size();
}

std::string_view remedy_for(const SitePair& sites) {
  if (!sites.from->directory.site.is_paired || !sites.to->directory.site.is_paired)
    return "a mount of an earlier release cannot tell, so upgrade it, or use --exclude";
  if (!sites.from->is_confirmed || !sites.to->is_confirmed)
    return "name both sides by their full paths, without links, in mounts of the whole volume";
  return "run again after `claudefs site status --wait`, or use one site for both sides";
}

Error may_be_source(const SitePair& sites) {
  return {
      Errc::invalid_argument,
      fmt::format(
          "this may be a part of the source at another site, and a change would replicate, so it stays; {}",
          remedy_for(sites))};
}

}  // namespace

Result<void> check_outside_replica(const Run& run, const std::string& path) {
  for (const SitePair& sites : run.replicas.pairs)
    if (const auto place = path_in_volume(sites, path);
        place && sites.is_paired && lies_in_nested_source(sites, *place))
      return fail(Errc::invalid_argument,
                  "this is the source at another site, and a change would replicate, so it stays; use one "
                  "site for both sides, or --exclude");
  return {};
}

Task<Result<void>> check_not_replica(Run& run, Entry entry, std::string path, const Entry* successor) {
  if (entry.name.starts_with(kPartialPrefix) || (run.options.verify && successor != nullptr))
    co_return Result<void>();
  co_await check_outside_replica(run, path);
  const SitePair* const sites = co_await find_doubt(run, entry, std::move(path));
  if (sites == nullptr) co_return Result<void>();
  if (co_await resembles_source(run, std::move(entry), successor)) co_return fail(may_be_source(*sites));
  co_return Result<void>();
}

Task<Result<void>> check_not_root_replica(Run& run, const Item& item, Entry copy) {
  if (run.replicas.pairs.empty()) co_return Result<void>();
  const Result<bool> resembles = co_await resembles_root(run, item, copy).result();
  // A directory that may not be searched cannot be the source, which is being read.
  if (!resembles && resembles.error().code != Errc::access_denied) co_return fail(resembles.error());
  if (!resembles.value_or(false)) co_return Result<void>();
  const SitePair* const sites = co_await find_doubt(run, std::move(copy), item.path);
  if (sites != nullptr) co_return fail(may_be_source(*sites));
  co_return Result<void>();
}

}  // namespace claudefs::migrate
