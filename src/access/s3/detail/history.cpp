#include "access/s3/detail/history.h"

#include <fcntl.h>

#include <algorithm>

#include "access/s3/detail/fencing.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

constexpr int kMirrorAttempts = 16;  // a neighbour's last removal may prune the directories meanwhile

// .claudefs-SEQUENCE-KIND-ID
std::optional<ArchivedVersion> parse_version_file(const std::string& name) {
  const std::vector<std::string_view> parts = split(name, '-');
  if (!name.starts_with(kReservedPrefix) || parts.size() != 4) return std::nullopt;
  const std::optional<u64> sequence = parse_number(parts[1]);
  if (!sequence) return std::nullopt;
  return ArchivedVersion{name, *sequence, parts[2] == "marker", std::string(parts[3])};
}

Task<Result<std::vector<ArchivedVersion>>> read_links(client::FileSystem& files, Inode directory) {
  std::vector<ArchivedVersion> links;
  if (directory.size + 2 == directory.nlink) co_return links;  // only subdirectories
  path::Directory listing = co_await path::Directory::open(files, std::move(directory), Caller());
  for (;;) {
    const std::vector<client::DirectoryEntry> entries = co_await listing.next(false);
    if (entries.empty()) co_return links;
    for (const client::DirectoryEntry& entry : entries) {
      std::optional<ArchivedVersion> version = parse_version_file(entry.name);
      if (!version) continue;
      version->inode = entry.inode;
      version->position = version->sequence;
      links.push_back(std::move(*version));
    }
  }
}

}  // namespace

Task<Result<bool>> has_noncurrent_version(const OpenBucket& bucket, const Location& at, std::string id) {
  const std::string path = fmt::format("{}/versions/{}", meta::kS3StateDirectory, at.key);
  Inode directory = at.directories.front();
  for (const std::string_view name : split(path, '/')) {
    std::optional<Inode> next = co_await bucket.lookup(directory.id, std::string(name));
    if (!next || next->type != FileType::directory) co_return false;
    directory = std::move(*next);
  }
  if (bucket.reads().proxy() != nullptr) co_return client::needs_main();
  const std::vector<ArchivedVersion> links = co_await read_links(bucket.files(), std::move(directory));
  co_return std::ranges::any_of(
      links, [&](const ArchivedVersion& link) { return link.id == id && link.inode != at.entry->id; });
}

Task<Result<History>> History::load(const OpenBucket& bucket, Location at, std::optional<Object> current) {
  History history(bucket, std::move(at));
  history.loaded_at_ = static_cast<u64>(bucket.context.env.wall_now().ns / 1000);
  history.mirror_ = co_await find_mirror(bucket, history.at_);
  if (current && history.at_.has_file() && current->record.version.empty() &&
      !current->copied_version.empty())
    history.null_copy_ = current;
  if (history.has_directory()) co_await history.read_versions(std::move(current));
  if (history.mirror_.is_closed) co_await history.hide_versions_of_others();
  co_return history;
}

Task<Result<void>> History::hide_versions_of_others() {
  std::vector<ArchivedVersion> own;
  for (const ArchivedVersion& version : versions_) {
    const std::optional<Inode> file = co_await bucket_->lookup(mirror_.directories.back().id, version.file);
    if (file && (file->uid == bucket_->caller.uid || version.position >= mirror_.open_since))
      own.push_back(version);
  }
  versions_ = std::move(own);
  co_return Result<void>();
}

Task<Result<void>> History::read_versions(std::optional<Object> current) {
  links_ = co_await read_links(bucket_->files(), mirror_.directories.back());
  // A delete marker that arrived late may share its number with a newer version.
  std::ranges::sort(links_, std::greater(),
                    [](const ArchivedVersion& link) { return std::tie(link.sequence, link.file); });
  for (std::size_t i = links_.size(); i > 1; --i)  // markers of listings need distinct numbers
    links_[i - 2].position = std::max(links_[i - 2].sequence, links_[i - 1].position + 1);
  if (!links_.empty()) last_sequence_ = links_.front().position;
  std::set<InodeId> seen;
  if (at_.has_file()) seen.insert(at_.entry->id);
  for (const ArchivedVersion& link : links_)
    if (seen.insert(link.inode).second) versions_.push_back(link);
  // Each file that a mount creates is a null version. The older ones get IDs of their own, and are kept.
  std::set<std::string> ids;
  if (current) ids.insert(current->version());
  for (ArchivedVersion& version : versions_)
    if (!ids.insert(version.id).second) version.id += fmt::format(".{}", version.sequence);
  co_return Result<void>();
}

std::optional<ArchivedVersion> History::find(std::string_view id) const {
  const auto found = std::ranges::find(versions_, id, &ArchivedVersion::id);
  return found == versions_.end() ? std::nullopt : std::optional(*found);
}

Task<Result<Object>> History::load_version(ArchivedVersion version) const {
  std::optional<Inode> file = co_await bucket_->lookup(mirror_.directories.back().id, version.file);
  if (!file) co_return fail(Errc::stale, "the version was just removed");
  Object object = co_await load_object(bucket_->files(), std::move(*file));
  object.record.version = version.id;
  object.is_delete_marker = version.is_delete_marker;
  if (object.record.was_restored) {
    object.inode.mode &= ~077;
    object.inode.flags &= ~meta::kHasAccessAcl;
  }
  co_return object;
}

std::optional<u64> History::current_sequence() const {
  if (!at_.has_file()) return std::nullopt;
  const auto found = std::ranges::find(links_, at_.entry->id, &ArchivedVersion::inode);
  return found == links_.end() ? std::nullopt : std::optional(found->position);
}

Task<Result<void>> History::check_may_remove(ArchivedVersion version) const {
  const u32 owner = (co_await load_version(std::move(version))).inode.uid;
  if (!mirror_.outdated.empty() && owner != bucket_->caller.uid)
    co_await s3::check_may_remove(*bucket_, mirror_.directories[at_.parents.size()], owner);
  co_return co_await s3::check_may_remove(*bucket_, guard(), owner).result();
}

bool History::may_restore(const Inode& version) const {
  const Inode& live = at_.directories.back();
  const auto is_public = [](const Inode& mirror) {
    return (mirror.mode & 011) == 011 && (mirror.flags & meta::kHasAccessAcl) == 0;
  };
  return std::ranges::all_of(mirror_.outdated, is_public) || version.changed > live.born ||
         (live.uid == version.uid && (live.mode & 077) == 0);
}

Task<Result<void>> History::erase_copied_version() {
  const std::optional<Object> copy = std::exchange(null_copy_, std::nullopt);
  if (!copy) co_return Result<void>();
  ObjectRecord record = copy->stored_record();
  record.version.clear();
  co_return ignoring(co_await replace_record(bucket_->files(), *copy, std::move(record)).result(),
                     Errc::not_permitted);
}

Task<Result<void>> History::make_directories() {
  for (int attempt = 1;; ++attempt) {
    Result<std::vector<Inode>> made = co_await make_mirror(*bucket_, at_, loaded_at_).result();
    if (made) {
      mirror_.directories = std::move(*made);
      co_return Result<void>();
    }
    if (failed_with(made, Errc::stale, Errc::not_found) && attempt < kMirrorAttempts) continue;
    if (Result<Mirror> partial = co_await find_mirror(*bucket_, at_).result()) {
      mirror_ = std::move(*partial);
      co_await remove_empty_directories();
    }
    co_return busy_if_overtaken(Result<void>(fail(made.error())));
  }
}

Task<void> History::remove_empty_directories() {
  client::FileSystem& files = bucket_->files();
  for (std::size_t count = mirror_.directories.size(); count > 1; --count) {
    const std::size_t depth = count - 1;
    const Result<Inode> now = co_await files.get_attributes(mirror_.directories[depth].id).result();
    const std::string& name = depth > at_.parents.size() ? at_.name : at_.parents[depth - 1];
    if (!now || now->size != 0) break;
    if (!co_await files.remove_directory(mirror_.directories[depth - 1].id, name, Caller()).result()) break;
  }
}

// Call make_directories() first.
Task<Result<void>> History::add(InodeId file, const char* kind, std::string id) {
  // The time keeps the number of a deleted version from coming again, which would mislead a listing's marker.
  last_sequence_ = std::max(last_sequence_ + 1, loaded_at_);
  const std::string name = fmt::format("{}{}-{}-{}", kReservedPrefix, last_sequence_, kind, id);
  for (int attempt = 1;; ++attempt) {
    const Result<Inode> added =
        co_await bucket_->files().link(file, mirror_.directories.back().id, name, Caller()).result();
    if (added) co_return Result<void>();
    if (!failed_with(added, Errc::stale, Errc::not_found) || attempt == kMirrorAttempts) {
      co_await remove_empty_directories();
      co_return busy_if_overtaken(Result<void>(fail(added.error())));
    }
    co_await make_directories();
  }
}

// What can be refused comes first, because nothing undoes allow_moving().
Task<Result<void>> History::archive(Object current) {
  if (current.inode.quota_directory != at_.directories.front().quota_directory)
    co_return not_implemented("versioning below a directory that has a quota of its own");
  co_await make_directories();
  co_await erase_copied_version();
  co_await allow_moving(bucket_->files(), current.inode);
  if (links_.empty() || links_.front().inode != current.inode.id)
    co_await add(current.inode.id, "version", current.version());
  if (current.record.was_restored) co_await mark_restored(current.inode.id, false);
  co_return Result<void>();
}

// A retained file refuses the record, but cannot be written either.
Task<Result<void>> History::mark_restored(InodeId file, bool was_restored) const {
  client::FileSystem& files = bucket_->files();
  const Object object = co_await load_object(files, co_await files.get_attributes(file));
  ObjectRecord record = object.stored_record();
  if (std::exchange(record.was_restored, was_restored) == was_restored) co_return Result<void>();
  co_return ignoring(co_await replace_record(files, object, std::move(record)).result(), Errc::not_permitted);
}

Task<void> History::note_failed_change(InodeId file) const {
  const Result<Location> now = co_await locate(*bucket_, at_.key).result();
  if (now && now->has_file() && now->entry->id == file) (void)co_await mark_restored(file, true).result();
}

Task<Result<FilePtr>> History::stage_delete_marker() {
  co_await make_directories();
  client::FileSystem& files = bucket_->files();
  path::Tree versions(files, mirror_.directories.front().id);
  Result<path::File> opened = co_await versions.open("", Caller(), O_TMPFILE | O_WRONLY).result();
  FilePtr marker = opened ? bucket_->context.hold(std::move(*opened)) : nullptr;
  Result<void> made = opened ? Result<void>() : fail(opened.error());
  if (made) made = co_await mark_transient(files, marker->inode().id).result();
  if (made && bucket_->caller.uid != 0) {
    const client::AttributeChange owner{.uid = bucket_->caller.uid, .gid = bucket_->caller.gid};
    if (const Result<Inode> given = co_await files.set_attributes(marker->inode().id, owner).result(); !given)
      made = fail(given.error());
  }
  if (made) co_return marker;
  co_await remove_empty_directories();
  co_return fail(made.error());
}

Task<Result<void>> History::add_delete_marker(FilePtr marker, std::string id) {
  co_return co_await add(marker->inode().id, "marker", std::move(id)).result();
}

Task<Result<void>> History::remove(InodeId file) {
  if (std::ranges::count(links_, file, &ArchivedVersion::inode) == 0) co_return Result<void>();
  client::FileSystem& files = bucket_->files();
  for (const ArchivedVersion& link : links_) {
    if (link.inode != file) continue;
    if (null_copy_ && link.id == null_copy_->copied_version) co_await erase_copied_version();
    co_await busy_if_overtaken(
        co_await files.unlink(mirror_.directories.back().id, link.file, Caller(), file).result());
  }
  co_await remove_empty_directories();
  co_return Result<void>();
}

}  // namespace claudefs::access::s3
