#include "access/s3/detail/context.h"

#include <algorithm>

#include "access/s3/detail/objects.h"
#include "client/retention.h"
#include "meta/session_volume.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::size_t kMaxCachedInodes = 65'536;

Task<void> close_held_file(path::File file) { (void)co_await file.close(); }

// The gateway works in there as root, so nobody else may have a way in.
Result<void> check_private(const Inode& directory) {
  if (directory.type == FileType::directory && directory.uid == 0 && (directory.mode & 077) == 0) return {};
  return refuse(
      409, "InvalidBucketState",
      fmt::format("{} in the bucket, and the directories in it, must belong to root and have mode 700",
                  meta::kS3StateDirectory));
}

}  // namespace

Task<Result<client::Reads>> Volumes::open_for_reading(std::string name, VolumeId id) {
  client::FileSystem* const files = co_await open(std::move(name), id);
  co_return client::Reads(*files);
}

FilePtr Context::hold(path::File file) {
  return {new path::File(std::move(file)), [this](const path::File* unused) {
            background.spawn(close_held_file(*unused));
            delete unused;
          }};
}

void Context::note_cached(client::Reads files, InodeId inode) {
  if (files.proxy() != nullptr || !cached.insert(inode).second) return;
  cached_order.emplace_back(&files.files(), inode);
  if (cached.size() <= kMaxCachedInodes) return;
  const auto [owner, oldest] = cached_order.front();
  owner->forget(oldest);
  cached.erase(oldest);
  cached_order.pop_front();
}

OpenBucket OpenBucket::on_behalf_of(Caller author) const {
  const std::pair place(record.place.volume_id, tree.root());
  const path::TreeOptions options{.follow_symlinks = false};
  path::Tree& strict =
      context.trees_without_links.try_emplace(place, reads(), tree.root(), options).first->second;
  return {.context = context,
          .record = record,
          .tree = strict,
          .caller = std::move(author),
          .hides_snapshots = true};
}

Task<Result<void>> OpenBucket::check_access(Inode inode, meta::Access want) const {
  const bool is_opened = guest != Guest::none && inode.id == tree.root() && (want & meta::kMayWrite) == 0;
  return path::check_access(reads(), std::move(inode), is_opened ? Caller() : caller, want);
}

Task<Result<bool>> OpenBucket::may(Inode inode, meta::Access want) const {
  const Result<void> allowed = co_await check_access(std::move(inode), want).result();
  co_await ignoring(allowed, Errc::access_denied);
  co_return allowed.has_value();
}

Task<Result<std::optional<Inode>>> OpenBucket::lookup(InodeId directory, std::string name) const {
  Result<Inode> found = co_await reads().lookup(directory, std::move(name)).result();
  co_await ignoring(found, Errc::not_found, Errc::stale);
  if (!found) co_return std::nullopt;
  context.note_cached(reads(), found->id);
  co_return std::move(*found);
}

Task<Result<Inode>> OpenBucket::ensure_directory(InodeId parent, std::string name, u16 mode) const {
  if (std::optional<Inode> found = co_await lookup(parent, name)) co_return std::move(*found);
  const client::NewNode node{.parent = parent, .name = name, .type = FileType::directory, .mode = mode};
  Result<Inode> made = co_await files().make_directory(node).result();
  if (failed_with(made, Errc::exists)) made = co_await files().lookup(parent, name).result();
  if (made) context.note_cached(files(), made->id);
  co_return made;
}

Task<Result<std::optional<Inode>>> OpenBucket::private_directory(std::string name, bool create) const {
  std::optional<Inode> top = co_await lookup(tree.root(), meta::kS3StateDirectory);
  if (!top && !create) co_return std::nullopt;
  if (!top) top = co_await ensure_directory(tree.root(), meta::kS3StateDirectory, 0700);
  co_await check_private(*top);
  if (!meta::is_protected(*top)) {
    Result<void> prepared;
    if ((top->flags & meta::kHasDefaultAcl) != 0)
      prepared = co_await files().remove_xattr(top->id, "system.posix_acl_default").result();
    if (prepared) prepared = co_await protect_private_directory(top->id, true).result();
    // Reading must work in a snapshot too. not_permitted: another request has protected it first.
    if (create) co_await ignoring(prepared, Errc::not_permitted);
  }
  std::optional<Inode> directory = co_await lookup(top->id, name);
  if (!directory && create) directory = co_await ensure_directory(top->id, name, 0700);
  if (directory) co_await check_private(*directory);
  co_return directory;
}

Task<Result<void>> OpenBucket::protect_private_directory(InodeId top, bool on) const {
  if (meta::is_cache_volume(record.place.volume_id)) co_return Result<void>();  // it has no flags
  const meta::RetentionChange change{.append_only = on};
  co_return co_await client::set_retention(files(), top, change).result();
}

Task<Result<Catalog::Lock>> OpenBucket::lock(std::string_view name) const {
  return context.catalog.lock(fmt::format("{}/{}", tree.root(), name));
}

Task<Result<Inode>> find_place(client::Reads files, Place place) {
  path::Tree volume(files, files.root(), {.follow_symlinks = false});
  Result<Inode> found = co_await volume.stat(place.directory + "/", Caller()).result();
  if (failed_with(found, Errc::not_found, Errc::stale, Errc::not_directory, Errc::symlink_loop))
    co_return refuse(404, "NoSuchBucket", fmt::format("the directory {} does not exist", place.to_string()));
  co_return found;
}

DirectoryIdentity identity_of(client::Reads files, const Inode& directory) {
  const std::optional<client::SnapshotInode> original = files.snapshot_inode(directory.id);
  return {original ? original->inode : directory.id, directory.born};
}

Task<Result<Inode>> find_bucket_directory(client::Reads files, const Bucket& bucket) {
  Inode found = co_await find_place(files, bucket.place);
  if (bucket.is_bound() && bucket.directory && *bucket.directory != identity_of(files, found))
    co_return refuse(
        404, "NoSuchBucket",
        fmt::format("{} is no longer the directory that was added; to serve it, run `claudefs s3 "
                    "bucket remove` and `add`",
                    bucket.place.to_string()));
  co_return found;
}

Task<Result<DirectoryIdentity>> claim_directory(client::FileSystem& files, Place place) {
  const Object directory = co_await load_object(files, co_await find_place(files, std::move(place)));
  ObjectRecord record = directory.record;
  // Only a directory without a creator is looked for in the catalog before it is removed.
  if (std::exchange(record.creator, std::nullopt))
    co_await ignoring(co_await replace_record(files, directory, std::move(record)).result(), Errc::read_only,
                      Errc::not_permitted);
  co_return identity_of(files, directory.inode);
}

Task<Result<void>> release_private_directory(client::FileSystem& files, Bucket bucket) {
  if (bucket.object_lock || files.volume().id != bucket.place.volume_id) co_return Result<void>();
  const Result<Inode> root = co_await find_bucket_directory(files, bucket).result();
  if (!root && fault_of(root.error()).status == 404) co_return Result<void>();
  if (!root) co_return fail(root.error());
  const Result<Inode> top = co_await files.lookup(root->id, meta::kS3StateDirectory).result();
  if (!top) co_return ignoring(top, Errc::not_found);
  const meta::RetentionChange change{.append_only = false};
  if (meta::is_protected(*top)) co_await client::set_retention(files, top->id, change);
  co_return Result<void>();
}

Result<void> check_key_allows(const AccessKey& key, const std::string& bucket) {
  if (key.buckets.empty() || std::ranges::count(key.buckets, bucket) != 0) return {};
  return access_denied("this access key is restricted to other buckets");
}

Task<Result<OpenBucket>> open_bucket(Context& context, std::string name, const AccessKey& key) {
  co_await check_key_allows(key, name);
  std::optional<Bucket> record = co_await context.catalog.find_bucket(std::move(name));
  if (!record) co_return no_such_bucket();
  const Place& place = record->place;
  const Result<client::Reads> opened =
      co_await context.volumes.open_for_reading(place.volume, place.volume_id).result();
  if (failed_with(opened, Errc::not_found))
    co_return refuse(404, "NoSuchBucket", "the bucket's volume has been deleted");
  const client::Reads files = co_await opened;
  const InodeId root = (co_await find_bucket_directory(files, *record)).id;
  path::Tree& tree = context.trees.try_emplace({place.volume_id, root}, files, root).first->second;
  co_return OpenBucket{context, std::move(*record), tree, key.caller};
}

}  // namespace claudefs::access::s3
