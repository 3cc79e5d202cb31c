// Restores a tree by ordinary operations, so leases, quotas and the trash apply. Files share their chunks
// with the snapshot, and each appears under its name only when it is complete.
#include <ranges>

#include "client/detail/restore/attributes.h"
#include "client/detail/restore/obstacles.h"
#include "client/detail/snapshots/admin.h"
#include "client/detail/snapshots/same_file.h"
#include "meta/s3_state.h"
#include "runtime/scope.h"

namespace claudefs::client {
namespace {

using runtime::Task;

class Restorer {
 public:
  // One path in the three trees. An inode that is not there has the type `none`.
  struct Place {
    std::string path;
    Inode wanted;  // in the snapshot to restore
    Inode saved;   // in the snapshot of the state before
    Inode live;
    bool is_equal = false;  // `wanted` is a file of a recovery point, and `live` equals it
    bool is_new = false;    // `live` is a directory that this pass has made
  };

  Restorer(const SnapshotAdmin& admin, SnapshotRestored& report)
      : admin_(admin),
        files_(admin.files),
        attributes_{admin.files, admin.router, {}},
        report_(report),
        linking_(admin.env.executor()) {}

  // The directories above `path` are made if they are missing, and otherwise stay as they are.
  Task<Result<void>> run(Place at, std::string path) {
    for (std::size_t slash = 0; (slash = path.find('/')) != path.npos; path.erase(0, slash + 1))
      at = co_await enter(at, path.substr(0, slash));
    co_await run_passes(at, path);
    if (short_of_quota_.empty() || stopped_) co_return Result<void>();
    // A file and its copy did not both fit. If the result does, such files are removed before they are
    // copied.
    co_await files_.flush_all();
    Place top = at;
    if (!path.empty()) top = co_await descend(at, path);
    const Result<void> fits =
        co_await check_restorable(&admin_, top.path, top.wanted, top.live, at.live.quota_directory).result();
    is_retry_ = fits.has_value();
    if (is_retry_) co_return co_await run_passes(at, path).result();
    for (const std::string& each : short_of_quota_) note_failure(each, fits.error());
    co_return Result<void>();
  }

 private:
  enum class Pass : u8 { remove, restore };
  static constexpr std::array kPasses{Pass::remove, Pass::restore};
  static constexpr std::size_t kConcurrentFiles = 32, kMaxFailuresListed = 100;
  static bool exists(const Inode& inode) { return inode.type != FileType::none; }
  static bool is_directory(const Inode& inode) { return inode.type == FileType::directory; }
  static NewNode node_like(const Inode& inode, InodeId parent, std::string name) {
    const u16 mode = inode.type == FileType::symlink ? inode.mode : 0700;  // private until it is complete
    return {parent, std::move(name), inode.type, mode, 0, inode.rdev, inode.target, {}};
  }
  InodeId original(const Inode& inode) {
    return files_.snapshot_inode(inode.id).value_or(SnapshotInode{}).inode;
  }
  bool has_same_content(const Inode& in_snapshot, const Inode& live) {
    return original(in_snapshot) == live.id && in_snapshot.data_version == live.data_version &&
           in_snapshot.size == live.size;
  }

  Task<Result<Inode>> child(Inode directory, std::string name) {
    return find_child(&files_, std::move(directory), std::move(name));
  }

  // All removals come first, because the restored files may need their quota.
  Task<Result<void>> run_passes(Place at, std::string name) {
    for (const Pass pass : kPasses) {
      pass_ = pass;
      if (name.empty())
        co_await restore_directory(at);
      else
        co_await visit(&at, name);
    }
    co_return Result<void>();
  }

  // A directory above what is restored.
  Task<Result<Place>> enter(Place parent, std::string name) {
    Place place = co_await descend(parent, name);
    if (!exists(place.live)) {
      place.live = co_await make_directory(place.wanted, parent.live.id, name);
      if (const Result<void> done = co_await finish_directory(place).result(); !done)
        note_failure(place.path, done.error());
      place.live = co_await files_.get_attributes(place.live.id);
    } else if (!is_directory(place.live)) {
      co_return fail(Errc::not_directory,
                     fmt::format("/{} is no longer a directory; restore that path", place.path));
    } else if (is_another_directory(place)) {
      const AllAttributes now = co_await read_all_attributes(&files_, place.live);
      if (!admits_no_others(now, co_await read_all_attributes(&files_, place.wanted)))
        co_return fail(Errc::not_permitted,
                       fmt::format("/{} is another directory now, which is open to more users; restore that "
                                   "path, or give it its old permissions",
                                   place.path));
    }
    co_return place;
  }

  // The ids in a recovery point are those of another site, so they do not tell.
  bool is_another_directory(const Place& place) {
    return !is_of_recovery_point(place.wanted) &&
           (original(place.wanted) != place.live.id || place.wanted.born != place.live.born);
  }

  bool is_due(const Place& parent, const std::string& name) const {
    if (!is_retry_ || parent.is_new) return true;
    const std::string path = join_volume_path(parent.path, name);
    const auto below = short_of_quota_.lower_bound(path + "/");
    return short_of_quota_.contains(path) || (below != short_of_quota_.end() && is_at_or_below(*below, path));
  }

  void note_failure(const std::string& path, const Error& error) {
    if (report_.failed++ < kMaxFailuresListed)
      report_.failures.push_back(fmt::format("/{}: {}", path, error.to_string()));
  }

  Task<Result<Place>> descend(const Place& parent, std::string name) {
    Place place{.path = join_volume_path(parent.path, name)};
    place.wanted = co_await child(parent.wanted, name);
    place.live = co_await child(parent.live, name);
    if (pass_ == Pass::restore && exists(place.live) && !is_directory(place.live) &&
        is_of_recovery_point(place.wanted))
      place.is_equal = (co_await is_same_file(&admin_, place.wanted, place.live).result()).value_or(false);
    if (is_directory(place.live) || (exists(place.live) && !is_unchanged(place)))
      place.saved = co_await child(parent.saved, name);
    co_return place;
  }
  bool is_unchanged(const Place& place) {
    return place.is_equal || (exists(place.wanted) && has_same_content(place.wanted, place.live) &&
                              place.wanted.changed == place.live.changed);
  }
  bool is_of_recovery_point(const Inode& inode) {
    return meta::is_recovery_point(files_.snapshot_inode(inode.id).value_or(SnapshotInode{}).snapshot);
  }

  Task<void> visit(const Place* parent, std::string name) {
    if (stopped_) co_return;
    const Result<void> done = co_await restore_entry(parent, name);
    admin_.progress("restoring, files", report_.restored + report_.removed + report_.unchanged, 0);
    if (done) co_return;
    stopped_ = done.error().code == Errc::timed_out;    // each further file would wait as long
    if (pass_ == Pass::remove && !stopped_) co_return;  // the next pass tries again
    if (done.error().code == Errc::quota_exceeded && !is_retry_)
      short_of_quota_.insert(join_volume_path(parent->path, name));
    else
      note_failure(join_volume_path(parent->path, name), done.error());
  }

  // Nothing may be replaced that the snapshot of the state before does not have.
  Task<Result<void>> check_saved(const Place& parent, const Place& place, std::string name) {
    const Inode now = co_await child(parent.live, std::move(name));
    if (!exists(now) || (is_directory(now) ? is_directory(place.saved) : has_same_content(place.saved, now)))
      co_return Result<void>();
    co_return fail(Errc::conflict, "it was written during the restore, and is left as it is");
  }

  Task<Result<void>> restore_entry(const Place* parent, std::string name) {
    Place place = co_await descend(*parent, name);
    const InodeId directory = parent->live.id;
    if (exists(place.live) &&
        (!exists(place.wanted) || is_directory(place.wanted) != is_directory(place.live))) {
      co_await check_saved(*parent, place, name);
      if (is_directory(place.live)) co_await restore_directory(place);
      if (!exists(place.wanted) && is_directory(place.live) && meta::is_s3_state(place.path))
        co_return Result<void>();
      auto step = is_directory(place.live) ? files_.remove_directory(directory, name, Caller())
                                           : files_.unlink(directory, name, Caller());
      co_await std::move(step);
      ++report_.removed;
      place.live = {};
    }
    if (pass_ == Pass::remove) {
      if (is_directory(place.live)) {
        co_await restore_directory(std::move(place));
      } else if (is_retry_ && exists(place.live)) {
        co_await check_saved(*parent, place, name);
        co_await files_.unlink(directory, name, Caller());
      }
    } else if (is_directory(place.wanted)) {
      place.is_new = !exists(place.live);
      if (place.is_new) place.live = co_await make_directory(place.wanted, directory, name);
      if (place.is_new || !is_retry_) ++(place.is_new ? report_.restored : report_.unchanged);
      co_await restore_directory(std::move(place));
    } else if (exists(place.wanted)) {
      co_await restore_file(*parent, place, name);
    }
    co_return Result<void>();
  }

  Task<Result<void>> restore_directory(Place place) {
    std::vector<HandleId> handles;  // also keep the ids of the snapshots' directories valid
    for (const Inode* tree : {&place.live, &place.wanted, &place.saved})
      if (is_directory(*tree)) handles.push_back(co_await files_.open_directory(tree->id, Caller(), true));
    const Result<void> done = co_await restore_entries(place, handles).result();
    for (const HandleId handle : handles) files_.release_directory(handle);
    co_return done;
  }

  // `listings` are of the live, wanted and saved directory, as far as they exist.
  Task<Result<void>> restore_entries(const Place& place, std::vector<HandleId> listings) {
    std::map<std::string, bool> names;  // true: a directory in some tree
    std::set<std::string> wanted_names;
    for (std::size_t i = 0; i < listings.size(); ++i)
      for (u64 cookie = 0;;) {
        const DirectoryPage page = co_await files_.read_directory(listings[i], cookie, false);
        if (page.entries.empty()) break;
        for (const DirectoryEntry& entry : page.entries) {
          names[entry.name] |= entry.type == FileType::directory;
          if (pass_ == Pass::remove && i == 1 && is_directory(place.wanted)) wanted_names.insert(entry.name);
        }
        cookie = page.entries.back().cookie;
      }
    std::erase_if(names, [&](const auto& each) {
      return is_retry_ ? !is_due(place, each.first) : !each.second && wanted_names.contains(each.first);
    });
    const bool sets_attributes = pass_ == Pass::restore && is_directory(place.wanted) &&
                                 !meta::is_settled_s3_state(place.path, place.wanted, place.live);
    if (sets_attributes && !place.is_new) co_await restrict_directory(place);
    std::vector<Task<void>> batch;
    for (const auto& [name, is_tree] : names) {
      batch.push_back(visit(&place, name));
      if (is_tree || batch.size() == kConcurrentFiles || name == names.rbegin()->first)
        co_await runtime::join_all(admin_.env.executor(), std::exchange(batch, std::vector<Task<void>>()));
    }
    if (sets_attributes && !stopped_) co_await finish_directory(place);
    co_return Result<void>();
  }

  Task<Result<Inode>> make_directory(Inode wanted, InodeId parent, std::string name) {
    const Inode made = co_await files_.make_directory(node_like(wanted, parent, std::move(name)));
    ++report_.made_directories;
    co_return made;
  }

  // While it has old and new files, it admits only those whom both its old and its new permissions admit.
  Task<Result<void>> restrict_directory(Place place) {
    const Inode &wanted = place.wanted, &live = place.live;
    bool has_same_users = wanted.uid == live.uid && wanted.gid == live.gid;
    if (has_same_users && ((wanted.flags | live.flags) & meta::kHasAccessAcl) != 0) {
      const AllAttributes now = co_await read_all_attributes(&files_, live);
      has_same_users = has_same_access_list(now, co_await read_all_attributes(&files_, wanted));
    }
    const u16 allowed = has_same_users ? wanted.mode : wanted.uid == live.uid ? 0700 : 0;
    AttributeChange change{.mode = static_cast<u16>(live.mode & (allowed | 07000))};
    if (wanted.uid != live.uid) change.uid = 0;  // an owner could open it again
    if (change.uid || change.mode != live.mode) co_await files_.set_attributes(live.id, change);
    co_return Result<void>();
  }

  // The quota comes before the permissions, which let writers in.
  Task<Result<void>> finish_directory(Place place) {
    Result<void> limited;
    if (is_another_directory(place)) {
      Inode directory = place.wanted;
      directory.id = original(place.wanted);
      limited = co_await attributes_.give_quota(place.live.id, std::move(directory)).result();
    }
    co_await copy_attributes(place.wanted, place.live.id);
    co_return limited;
  }

  Task<Result<void>> restore_file(const Place& parent, const Place& place, std::string name) {
    const bool has_links = place.wanted.nlink > 1;
    runtime::Mutex::Guard alone;
    if (has_links) alone = co_await linking_.lock();
    InodeId unshared;
    InodeId& copy = has_links ? copies_[original(place.wanted)] : unshared;
    if (copy == InodeId{} && is_unchanged(place) && (!has_links || kept_.insert(place.live.id).second))
      copy = place.live.id;
    if (exists(place.live) && copy == place.live.id) {
      ++report_.unchanged;
      co_return Result<void>();
    }
    const InodeId directory = parent.live.id;
    const std::string temporary = fmt::format(".claudefs-restore-{:016x}", admin_.env.random().next());
    auto step = copy != InodeId{} ? files_.link(copy, directory, temporary, Caller())
                                  : make_copy(place.wanted, directory, temporary);
    const Result<Inode> made = co_await std::move(step).result();
    Result<void> done = made ? Result<void>() : fail(made.error());
    if (done && !is_unchanged(place)) done = co_await check_saved(parent, place, name).result();
    const RenameRequest publish{directory, temporary, directory, name};
    if (done) done = co_await files_.rename(publish).result();
    if (!done) {
      (void)co_await files_.unlink(directory, temporary, Caller()).result();
      co_return done;
    }
    copy = made->id;
    ++report_.restored;
    co_return done;
  }

  Task<Result<Inode>> make_copy(Inode wanted, InodeId directory, std::string name) {
    const Inode made = co_await files_.make_node(node_like(wanted, directory, std::move(name)));
    if (wanted.type == FileType::regular && wanted.size != 0) {
      const HandleId source = (co_await files_.open(wanted.id, OpenFlags())).handle;
      const Result<void> copied = co_await copy_content(source, made.id, wanted.size).result();
      co_await files_.release(source);
      if (!copied) co_return fail(copied.error());
    }
    co_await copy_attributes(wanted, made.id);
    co_return made;
  }

  Task<Result<void>> copy_content(HandleId source, InodeId file, u64 size) {
    const HandleId target = (co_await files_.open(file, OpenFlags(true, true))).handle;
    const Result<u64> copied = co_await files_.copy_range(CopyRequest(source, 0, target, 0, size)).result();
    co_await files_.release(target);
    if (!copied) co_return fail(copied.error());
    co_return *copied == size ? Result<void>() : fail(Errc::io_error, "the copy is incomplete");
  }

  Task<Result<void>> copy_attributes(Inode wanted, InodeId id) {
    const Inode now = co_await files_.get_attributes(id);
    if (original(wanted) == id && wanted.changed == now.changed) co_return Result<void>();
    AllAttributes all = co_await read_all_attributes(&files_, std::move(wanted));
    co_return co_await attributes_.give(id, std::move(all)).result();
  }

  const SnapshotAdmin& admin_;
  FileSystem& files_;
  AttributeRestorer attributes_;
  SnapshotRestored& report_;
  runtime::Mutex linking_;
  std::map<InodeId, InodeId> copies_;  // of files with several names
  std::set<InodeId> kept_;             // live files among those; two files of a recovery point may equal one
  Pass pass_ = Pass::remove;
  bool stopped_ = false;
  std::set<std::string> short_of_quota_;  // paths
  bool is_retry_ = false;                 // of these alone
};

Task<Result<Inode>> find_in_snapshot(FileSystem* files, meta::Snapshot snapshot, std::string path) {
  const InodeId root = files->volume().root;
  Result<Inode> at =
      co_await files->get_attributes(files->id_in_snapshot(SnapshotInode(snapshot.ref.id, root, root)))
          .result();
  for (std::size_t begin = 0; at && begin < path.size();) {
    const std::string name = path.substr(begin, path.find('/', begin) - begin);
    at = co_await files->lookup(at->id, name).result();
    begin += name.size() + 1;
  }
  if (at || (at.error().code != Errc::not_found && at.error().code != Errc::not_directory)) co_return at;
  co_return fail(Errc::not_found, fmt::format("the snapshot '{}' has no /{}", snapshot.name, path));
}

}  // namespace

Task<Result<SnapshotRestored>> SnapshotAdmin::restore(std::string name, std::string path) const {
  const meta::Snapshot snapshot = co_await find(std::move(name));
  path = co_await path_in_snapshot(snapshot, path);
  co_await find_in_snapshot(&files, snapshot, path);
  SnapshotRestored report;
  report.replaced = co_await create("before-restore-" + generate_snapshot_name(env));
  Restorer::Place root;
  root.wanted = co_await find_in_snapshot(&files, snapshot, "");
  root.saved = co_await find_in_snapshot(&files, report.replaced, "");
  root.live = co_await files.get_attributes(files.volume().root);
  Restorer restorer(*this, report);
  Result<void> done = co_await restorer.run(std::move(root), std::move(path)).result();
  if (done) done = co_await files.sync_all().result();
  if (done) co_return report;
  co_return fail(done.error().code,
                 fmt::format("the restore is incomplete: {}. The state before it is in the snapshot '{}'",
                             done.error().to_string(), report.replaced.name));
}

Task<Result<void>> SnapshotAdmin::check_restore(std::string name) const {
  const meta::Snapshot snapshot = co_await find(std::move(name));
  co_await check_snapshot_space(this);
  const Inode wanted = co_await find_in_snapshot(&files, snapshot, snapshot.path);
  Inode live = co_await files.get_attributes(files.volume().root);
  InodeId payer;
  for (const auto component : std::views::split(snapshot.path, '/')) {
    if (live.type == FileType::directory) payer = live.quota_directory;
    live = co_await find_child(&files, live, std::string(std::string_view(component)));
  }
  co_return co_await check_restorable(this, snapshot.path, wanted, live, payer).result();
}

}  // namespace claudefs::client
