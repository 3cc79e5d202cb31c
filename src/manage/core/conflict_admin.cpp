#include "manage/core/conflict_admin.h"

#include <fmt/format.h>

#include "meta/acl.h"

namespace claudefs::manage {
namespace conflict_admin {
namespace {

using client::Caller;
using client::FileSystem;
using client::FileType;
using client::Inode;
using runtime::Task;
using site::ConflictKind;

Task<Result<Inode>> find_or_none(FileSystem* files, InodeId directory, std::string name) {
  const Result<Inode> found = co_await files->lookup(directory, std::move(name)).result();
  co_return !found && found.error().code == Errc::not_found ? Inode() : found;
}

Task<Result<ConflictEntry>> read_entry(FileSystem* files, InodeId directory, std::string id) {
  const Inode info = co_await files->lookup(directory, id + site::kInfoSuffix);
  if (info.uid != 0) co_return fail(Errc::not_found);  // a user must not forge what root then resolves
  std::string description;
  for (std::size_t part = 0; description.size() == part * site::kDescriptionPart; ++part) {
    const Result<Buffer> value =
        co_await files->get_xattr(info.id, fmt::format("{}.{}", site::kConflictXattr, part)).result();
    if (!value && value.error().code != Errc::no_data) co_return fail(value.error());
    if (value) description += value->text();
  }
  ConflictEntry entry{id, site::parse_value<site::Conflict>(description)};
  entry.kept = co_await find_or_none(files, directory, id);
  co_return entry;
}

struct Entry {
  InodeId directory;
  std::string name;
  Inode inode;
};

struct Resolver {
  Error by_hand(std::string_view why) const {
    if (entry.kept.type != FileType::none)
      return {Errc::conflict,
              fmt::format(
                  "{0}; the losing version is /{1}/{2}: move it by hand, or run `claudefs conflict both {2}`",
                  why, site::kConflictDirectory, entry.id)};
    // A conflict is listed before its versions are in place.
    return {Errc::conflict,
            fmt::format("{}; if that remains so after `claudefs site status --wait`, arrange the files "
                        "through a mount, then run `claudefs conflict take {} winner`",
                        why, entry.id)};
  }

  Task<Result<Entry>> locate(std::string path) const {
    const std::size_t slash = path.rfind('/');
    if (!path.starts_with('/')) co_return fail(by_hand("its path is unknown"));
    const Result<Inode> parent = co_await files.resolve(path.substr(0, slash)).result();
    if (!parent)
      co_return fail(
          by_hand(fmt::format("the directory of {} is not there: {}", path, parent.error().to_string())));
    Entry found{parent->id, path.substr(slash + 1), *parent};
    if (!found.name.empty()) found.inode = co_await find_or_none(&files, parent->id, found.name);
    co_return found;
  }

  Task<Result<void>> remove(Entry at) const {
    auto step = at.inode.type == FileType::directory
                    ? files.remove_directory(at.directory, at.name, Caller())
                    : files.unlink(at.directory, at.name, Caller(), at.inode.id);
    const Result<void> done = co_await std::move(step).result();
    co_return done || done.error().code != Errc::not_empty
        ? done
        : fail(by_hand("that would delete a directory with files"));
  }

  Task<Result<void>> copy_content(Inode from, InodeId to) const {
    const client::HandleId source = (co_await files.open(from.id, client::OpenFlags())).handle;
    const client::HandleId target = (co_await files.open(to, client::OpenFlags(true, true))).handle;
    co_await files.copy_range(client::CopyRequest(source, 0, target, 0, from.size));
    co_await files.release(target);
    co_await files.release(source);
    const client::AttributeChange rest{.size = from.size, .modified = from.modified};
    co_await files.set_attributes(to, rest);
    co_return Result<void>();
  }

  Task<Result<Entry>> copy(Inode from, Entry to) const {
    to.inode = co_await files.make_node(
        client::NewNode(to.directory, to.name, from.type, 0, 0, from.rdev, from.target));
    if (from.type == FileType::regular) co_await copy_content(from, to.inode.id);
    client::AttributeChange owner{.uid = from.uid, .gid = from.gid};
    if (from.type != FileType::symlink) {
      owner.mode = from.mode;
      co_await files.remove_xattr(to.inode.id, std::string(meta::kAccessAcl));  // an inherited one
    }
    co_await files.set_attributes(to.inode.id, owner);
    for (const std::string& name : co_await files.list_xattrs(from.id))
      co_await files.set_xattr(to.inode.id, name, co_await files.get_xattr(from.id, name),
                               meta::XattrMode::set);
    co_return to;
  }

  Task<Result<void>> move(Entry from, Entry to) const {
    const Result<void> moved = co_await files
                                   .rename(client::RenameRequest(from.directory, from.name, to.directory,
                                                                 to.name, meta::RenameMode::no_replace))
                                   .result();
    if (moved) co_return moved;
    if (moved.error().code != Errc::cross_device || from.inode.type == FileType::directory)
      co_return fail(by_hand("it cannot be moved: " + moved.error().to_string()));
    co_await copy(from.inode, to);  // into a directory quota
    co_return co_await remove(from).result();
  }

  Task<Result<void>> take_attribute(InodeId inode) const {
    const auto& [key, loser] = std::tie(entry.conflict.key, entry.conflict.loser);
    const std::string name = key.substr(1);
    if ((key == site::kOwner || key == site::kGroup || meta::is_acl_name(name)) && loser.site != own_site)
      co_return fail(
          Errc::conflict,
          fmt::format("its user and group ids are those of the site {}; run this there", loser.site));
    if (key.starts_with(site::kXattr)) {
      auto step = loser.value.empty() ? files.remove_xattr(inode, name)
                                      : files.set_xattr(inode, name, Buffer::copy_of(loser.value.substr(1)),
                                                        meta::XattrMode::set);
      co_return co_await std::move(step).result();
    }
    const u32 number = site::number_of({{key, loser}}, key);
    client::AttributeChange change;
    if (key == site::kMode) change.mode = number;
    if (key == site::kOwner) change.uid = number;
    if (key == site::kGroup) change.gid = number;
    co_await files.set_attributes(inode, change);
    co_return Result<void>();
  }

  // The path may lead to an unrelated file by now.
  Task<Result<void>> check_occupant(Inode inode) const {
    const meta::ReadInodeStates read{inode.volume, {{inode.id, inode.born}}};
    const auto states = co_await router.call(inode.id.shard(), read).result();
    if (!states)
      co_return fail(states.error().code == Errc::not_configured ? by_hand("the volume is no longer paired")
                                                                 : states.error());
    if (states->values.at(0).tracking.id == entry.conflict.occupant) co_return Result<void>();
    co_return fail(by_hand(entry.conflict.path + " is another file by now"));
  }

  Task<Result<void>> take_loser(Entry there, Entry kept) const {
    const site::Conflict& conflict = entry.conflict;
    if (there.inode.type != FileType::none) co_await check_occupant(there.inode);
    if (conflict.kind == ConflictKind::content && there.inode.type == FileType::regular &&
        kept.inode.type == FileType::regular) {
      // In place, which keeps hard links and merged attributes. A copy of the winner goes to the trash.
      co_await remove(co_await copy(there.inode, Entry(kept.directory, entry.id + ".replaced")));
      co_await copy_content(kept.inode, there.inode.id);
      co_return co_await remove(kept).result();
    }
    if (kept.inode.type != FileType::none) {
      if (there.inode.type != FileType::none) co_await remove(there);
      co_return co_await move(kept, there).result();
    }
    if (there.inode.type == FileType::none) co_return fail(by_hand(conflict.path + " is no longer there"));
    if (conflict.kind == ConflictKind::attribute) co_return co_await take_attribute(there.inode.id).result();
    if (conflict.kind == ConflictKind::same_name && !conflict.losing_path.empty())
      co_return fail(by_hand("the losing directory is " + conflict.losing_path));
    if (!conflict.losing_path.empty())
      co_return co_await move(there, co_await locate(conflict.losing_path)).result();
    if (conflict.kind == ConflictKind::deletion || conflict.kind == ConflictKind::rmdir ||
        conflict.kind == ConflictKind::rename || conflict.kind == ConflictKind::no_name)
      co_return co_await remove(there).result();
    co_return fail(Errc::not_found, "the losing version is not here; wait for `claudefs site status --wait`");
  }

  Task<Result<std::string>> run(Resolution how) const {
    const InodeId root = files.volume().root;
    const Entry kept{(co_await files.lookup(root, site::kConflictDirectory)).id, entry.id, entry.kept};
    const bool has_kept = kept.inode.type != FileType::none;
    std::string done = how == Resolution::winner ? "kept the winner" : "took the losing change";
    if (how == Resolution::winner && has_kept) co_await remove(kept);
    if (how == Resolution::loser) co_await take_loser(co_await locate(entry.conflict.path), kept);
    if (how == Resolution::both) {
      if (!has_kept)
        co_return fail(Errc::invalid_argument,
                       "there is no second file to keep; use `claudefs conflict take`");
      Entry beside = co_await locate(entry.conflict.path);
      beside.name =
          fmt::format("{}.conflict-{}", beside.name.substr(0, meta::kNameMax - 18), entry.id.substr(0, 8));
      co_await move(kept, beside);
      done = "the losing version is now beside it, as " + beside.name;
    }
    co_await files.unlink(kept.directory, entry.id + site::kInfoSuffix, Caller());
    (void)co_await files.remove_directory(root, site::kConflictDirectory, Caller()).result();
    co_await files.sync_all();
    co_return done;
  }

  FileSystem& files;
  cluster::Router& router;
  const std::string& own_site;
  const ConflictEntry& entry;
};

}  // namespace
}  // namespace conflict_admin

runtime::Task<Result<std::vector<ConflictEntry>>> ConflictAdmin::list() const {
  std::vector<ConflictEntry> all;
  const meta::Inode directory =
      co_await conflict_admin::find_or_none(&files, files.volume().root, site::kConflictDirectory);
  if (directory.type != meta::FileType::directory) co_return all;
  const client::HandleId handle = co_await files.open_directory(directory.id);
  for (client::DirectoryPage page = co_await files.read_directory(handle, 0, false); !page.entries.empty();
       page = co_await files.read_directory(handle, page.entries.back().cookie, false))
    for (const client::DirectoryEntry& each : page.entries) {
      if (!each.name.ends_with(site::kInfoSuffix)) continue;
      Result<ConflictEntry> entry =
          co_await conflict_admin::read_entry(&files, directory.id, each.name.substr(0, each.name.rfind('.')))
              .result();
      if (entry || entry.error().code != Errc::not_found) all.push_back(co_await std::move(entry));
    }
  files.release_directory(handle);
  std::ranges::sort(all, {},
                    [](const ConflictEntry& entry) { return std::tie(entry.conflict.path, entry.id); });
  co_return all;
}

runtime::Task<Result<std::string>> ConflictAdmin::resolve(ConflictEntry entry, Resolution how) const {
  co_return co_await conflict_admin::Resolver(files, router, own_site, entry).run(how).result();
}

runtime::Task<Result<std::string>> ConflictAdmin::read_start(meta::Inode file, u64 bytes) const {
  if (file.type != meta::FileType::regular) co_return file.target;
  const client::HandleId handle = (co_await files.open(file.id, client::OpenFlags())).handle;
  const Buffer data = Buffer::join((co_await files.read(handle, 0, bytes)).pieces);
  co_await files.release(handle);
  co_return std::string(data.text());
}

}  // namespace claudefs::manage
