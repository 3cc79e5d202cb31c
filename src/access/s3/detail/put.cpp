#include <fcntl.h>

#include "access/s3/detail/changes.h"
#include "access/s3/detail/directories.h"
#include "access/s3/detail/history.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/permissions.h"
#include "access/s3/detail/text.h"
#include "meta/snapshots.h"

namespace claudefs::access::s3 {
namespace {

constexpr int kPutAttempts = 32;  // other requests may prune the parents, or create the key, meanwhile

std::unexpected<Error> key_conflict(std::string_view what) {
  return refuse(409, "KeyConflict",
                fmt::format("{}; a name cannot be both a file and a directory, so delete that first "
                            "(rclone: --delete-before)",
                            what));
}

Result<void> check_no_conflict(const Location& at) {
  if (at.is_blocked)
    return key_conflict(
        fmt::format("'{}' is not a directory in this bucket", at.parents[at.directories.size() - 1]));
  if (at.entry && at.entry->type == FileType::directory) return key_conflict("the key is a directory");
  for (std::size_t missing = at.directories.size() - 1; missing < at.parents.size(); ++missing)
    if (at.parents[missing] == meta::kSnapshotsDirectory)
      return invalid_argument("a directory named .snapshots would hide the volume's snapshots");
  return {};
}

Task<Result<Location>> make_parents(const OpenBucket& bucket, std::string key,
                                    const std::vector<Inode>& mirror) {
  Location at = co_await locate(bucket, std::move(key));
  co_await check_no_conflict(at);
  const std::size_t existing = at.directories.size();
  while (!at.has_parents()) {
    const std::string directory = at.parent_path(at.directories.size());
    const Result<Inode> made = co_await bucket.tree.make_directory(directory, bucket.caller).result();
    if (failed_with(made, Errc::exists)) co_return fail(Errc::stale, "the key's directories keep changing");
    at.directories.push_back(co_await made);
    bucket.context.note_cached(bucket.files(), made->id);
    const ObjectRecord implied{.is_implied = true, .creator = Owner{made->uid, made->gid}};
    co_await ignoring(
        co_await store_record(bucket.files(), made->id, implied, meta::XattrMode::create).result(),
        Errc::exists);
  }
  for (std::size_t depth = existing; depth < std::min(at.directories.size(), mirror.size()); ++depth)
    co_await set_permissions(bucket.files(), at.directories[depth],
                             co_await permissions_of(bucket.files(), mirror[depth]));
  co_return at;
}

// Without a file, only creates the parents.
Task<Result<void>> try_publish(const OpenBucket& bucket, std::string key, FilePtr file,
                               path::ExpectedFile replaced, const std::vector<Inode>& mirror) {
  co_await make_parents(bucket, key, mirror);
  if (file) co_await publish_over(bucket.tree, *file, std::move(key), bucket.caller, replaced);
  co_return Result<void>();
}

Task<Result<Object>> commit_directory(const OpenBucket& bucket, std::string key, ObjectRecord record,
                                      WriteConditions conditions) {
  const Catalog::Lock lock = co_await bucket.lock(key);
  co_await check_may_put(bucket, key, conditions);
  co_await publish_object(bucket, key, nullptr);
  const Inode directory = co_await bucket.tree.stat(key, bucket.caller);
  record.content = {.inode = directory.id};
  record.acl.inode = directory.id;
  const Object before = co_await load_object(bucket.files(), directory);
  if (before.was_put()) co_await conditions.check(before);
  record.creator = before.record.creator;
  co_await replace_record(bucket.files(), before, std::move(record));
  co_return co_await load_object(bucket.files(), directory);
}

Task<Result<void>> replace_version(const OpenBucket& bucket, const Location& at, FilePtr file,
                                   std::optional<Object> current, path::ExpectedFile replaced) {
  const Versioning versioning = bucket.record.versioning;
  History history = co_await History::load(bucket, at, current);
  if (at.entry) co_await check_may_remove(bucket, history.guard(), at.entry->uid);
  std::optional<ArchivedVersion> superseded;
  if (versioning == Versioning::suspended) superseded = history.find(kNullVersion);
  if (superseded) co_await history.check_may_remove(*superseded);
  const bool keeps_current =
      at.has_file() && (versioning == Versioning::enabled || current->version() != kNullVersion);
  if (keeps_current) co_await history.archive(*current);
  Result<void> published = co_await publish_object(bucket, at.key, file, replaced).result();
  if (!published && keeps_current) co_await history.note_failed_change(current->inode.id);
  co_await std::move(published);
  if (!keeps_current) co_await history.remove(replaced.inode);
  if (superseded) co_await history.remove(superseded->inode);
  co_return Result<void>();
}

// Errors: exists, if a PUT without the lock came between.
Task<Result<void>> replace_locked(const OpenBucket& bucket, std::string key, FilePtr file,
                                  WriteConditions conditions, const Origin& origin) {
  const Location at = co_await locate(bucket, key);
  const bool is_versioned = bucket.record.versioning != Versioning::off;
  std::optional<Object> current;
  if (is_versioned || !conditions.if_match.empty() || !conditions.if_none_match.empty())
    current = co_await current_object(bucket, at);
  co_await conditions.check(current);
  if (at.has_file() && !origin.is_in_place) {
    co_await keep_permissions(bucket, at.directories.back(), *at.entry, file);
    for (const Inode& source : origin.sources) co_await restrict_like(source, file);
  }
  const path::ExpectedFile replaced = conditions.expected_at(at);
  if (!is_versioned) co_return co_await publish_object(bucket, key, file, replaced).result();
  const Result<void> done = co_await replace_version(bucket, at, file, std::move(current), replaced).result();
  if (failed_with(done, Errc::not_permitted) && co_await was_locked_meanwhile(bucket.files(), at))
    co_return fail(Errc::busy, "the object was locked meanwhile; try again");
  co_return done;
}

}  // namespace

Task<Result<std::string>> check_may_put(const OpenBucket& bucket, std::string key,
                                        WriteConditions conditions) {
  co_await check_new_key(key);
  Location at = co_await locate(bucket, key);
  if (at.entry && at.entry->type == FileType::directory && at.entry->size == 0) {  // it may be hidden
    co_await prune_parents(bucket, co_await locate(bucket, key + "/"), Prune::implied);
    at = co_await locate(bucket, key);
  }
  co_await check_no_conflict(at);
  co_await bucket.check_access(at.directories.back(), meta::kMayWrite | meta::kMayExecute);
  if (!conditions.if_match.empty() || !conditions.if_none_match.empty())
    co_await conditions.check(co_await current_object(bucket, at));
  co_return at.parent_path(at.directories.size() - 1);
}

Task<Result<FilePtr>> stage_object(const OpenBucket& bucket, std::string key, WriteConditions conditions) {
  for (int attempt = 1;; ++attempt) {
    Result<std::string> directory = co_await check_may_put(bucket, key, conditions).result();
    if (directory && key.ends_with('/')) co_return nullptr;
    if (failed_with(directory, Errc::stale) && attempt < kPutAttempts) continue;
    // The missing parents would inherit from this one, so the file gets the same group, ACL and quota.
    const std::string parent = co_await std::move(directory);
    Result<path::File> file = co_await bucket.tree.open(parent, bucket.caller, O_TMPFILE | O_WRONLY).result();
    if (file) co_return bucket.context.hold(std::move(*file));
    if (!failed_with(file, Errc::not_found, Errc::stale) || attempt == kPutAttempts)
      co_return fail(file.error());
  }
}

Task<Result<Object>> seal_object(client::FileSystem& files, FilePtr file, ObjectRecord record,
                                 std::string key) {
  co_await file->sync();
  Inode inode = co_await file->stat();
  record.content.inode = record.acl.inode = inode.id;
  record.content.data_version = inode.data_version;
  record.original = Original{inode.born, digest_of_key(key)};
  co_await store_record(files, inode.id, record);
  co_return Object{std::move(inode), std::move(record)};
}

Task<Result<void>> publish_object(const OpenBucket& bucket, std::string key, FilePtr file,
                                  path::ExpectedFile replaced, std::vector<Inode> mirror) {
  Result<void> done;
  for (int attempt = 0; attempt < kPutAttempts; ++attempt) {
    done = co_await try_publish(bucket, key, file, replaced, mirror).result();
    if (done || failed_with(done, Errc::exists)) co_return done;
    if (!failed_with(done, Errc::not_found, Errc::stale)) break;
  }
  if (const Result<Location> at = co_await locate(bucket, key).result(); at && file)
    co_await prune_parents(bucket, *at, Prune::implied);
  if (failed_with(done, Errc::cross_device))
    co_return fail(Errc::busy, "a directory quota was set during the upload; try again");
  if (failed_with(done, Errc::is_directory, Errc::not_directory))
    co_return key_conflict("another request has created the key or its parent");
  co_return done;
}

Task<Result<Object>> commit_object(OpenBucket& bucket, std::string key, FilePtr file, ObjectRecord record,
                                   WriteConditions conditions, ObjectLock asked_lock, Origin origin) {
  if (!file && (asked_lock.until != 0 || asked_lock.legal_hold))
    co_return invalid_argument("a key that ends with a slash is a directory, and cannot be locked");
  if (!file) co_return co_await commit_directory(bucket, key, std::move(record), conditions);
  // An upload may take hours, in which versioning may have been enabled.
  std::optional<Bucket> now = co_await bucket.context.catalog.find_bucket(bucket.record.name);
  if (!now) co_return no_such_bucket();
  if (now->place.volume_id != bucket.record.place.volume_id ||
      (co_await find_bucket_directory(bucket.files(), *now)).id != bucket.tree.root())
    co_return fail(Errc::busy, "the bucket's directory was replaced during the upload; try again");
  bucket.record.versioning = now->versioning;
  bucket.record.default_lock = now->default_lock;
  const std::optional<meta::RetentionChange> retention = co_await plan_lock(bucket, asked_lock);
  if (now->versioning == Versioning::enabled) record.version = random_hex(bucket.context.env, 16);
  for (const Inode& source : origin.sources) co_await restrict_like(source, file);
  const Object object = co_await seal_object(bucket.files(), file, std::move(record), key);

  Result<void> done = fail(Errc::exists);
  Catalog::Lock lock;
  if (retention) lock = co_await bucket.lock(key);  // so the next writer finds the file absent or retained
  if (conditions.if_match.empty() && now->versioning != Versioning::suspended)
    done = co_await publish_object(bucket, key, file).result();
  for (int attempt = 0; failed_with(done, Errc::exists) && attempt < kPutAttempts; ++attempt) {
    if (!lock) lock = co_await bucket.lock(key);
    done = co_await replace_locked(bucket, key, file, conditions, origin).result();
  }
  co_await std::move(done);
  if (retention) co_await apply_lock(bucket, object.inode, *retention);
  co_return object;
}

}  // namespace claudefs::access::s3
