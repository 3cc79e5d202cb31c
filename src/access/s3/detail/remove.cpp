#include <algorithm>

#include "access/s3/detail/changes.h"
#include "access/s3/detail/directories.h"
#include "access/s3/detail/history.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

Task<Result<void>> unlink_entry(const OpenBucket& bucket, const Location& at, WriteConditions conditions) {
  if (!at.entry || at.entry->type == FileType::directory) co_return Result<void>();
  co_return busy_if_overtaken(
      co_await bucket.tree.unlink(at.key, bucket.caller, conditions.expected_at(at)).result());
}

// It then goes with the last key below it, or with the pruning that follows.
Task<Result<void>> hide_directory(const OpenBucket& bucket, const Location& at, Object directory) {
  const Inode& above = at.directories[at.directories.size() - 2];
  if (directory.inode.size == 0 && directory.inode.parent == above.id)  // not through a link
    co_await check_may_remove(bucket, above, directory.inode.uid);
  else
    co_await bucket.check_access(directory.inode, meta::kMayWrite);
  const ObjectRecord implied{.is_implied = true, .creator = directory.record.creator};
  co_return co_await replace_record(bucket.files(), directory, implied).result();
}

Task<Result<Deleted>> add_delete_marker(const OpenBucket& bucket, const Location& at, History& history,
                                        std::optional<Object> current, WriteConditions conditions) {
  const bool is_enabled = bucket.record.versioning == Versioning::enabled;
  const std::string id = is_enabled ? random_hex(bucket.context.env, 16) : kNullVersion;
  const std::optional<ArchivedVersion> superseded = is_enabled ? std::nullopt : history.find(kNullVersion);
  if (superseded) co_await history.check_may_remove(*superseded);
  const bool keeps_current = at.has_file() && (is_enabled || current->version() != kNullVersion);
  if (keeps_current) co_await history.archive(*current);
  Result<FilePtr> marker = co_await history.stage_delete_marker().result();
  Result<void> unlinked = marker ? Result<void>() : fail(marker.error());
  if (marker) unlinked = co_await unlink_entry(bucket, at, conditions).result();
  if (!unlinked && keeps_current) co_await history.note_failed_change(current->inode.id);
  co_await std::move(unlinked);
  co_await history.add_delete_marker(std::move(*marker), id);
  if (at.has_file() && !keeps_current) co_await history.remove(at.entry->id);
  if (superseded) co_await history.remove(superseded->inode);
  co_return Deleted{id, true};
}

// Makes an archived version current again. Returns false if there is none, or the key is taken.
Task<Result<bool>> restore_version(const OpenBucket& bucket, const Location& at, History& history,
                                   std::size_t index, path::ExpectedFile replaced = {}) {
  if (index >= history.versions().size() || history.versions()[index].is_delete_marker) co_return false;
  const ArchivedVersion version = history.versions()[index];
  const Object object = co_await history.load_version(version);
  if (!history.may_restore(object.inode)) co_return false;
  if (object.record.was_restored && !co_await bucket.may(object.inode, meta::kMayRead)) co_return false;
  co_await allow_moving(bucket.files(), object.inode);
  const FilePtr file = co_await open_content(bucket, object);
  const Result<void> restored =
      co_await publish_object(bucket, at.key, file, replaced, history.directories()).result();
  if (!restored && (restored.error().code == Errc::exists || fault_of(restored.error()).status == 409))
    co_return false;
  co_await restored;
  co_await history.mark_restored(version.inode, true);
  if (at.has_file()) co_return true;
  // An absent key looks the same after a PUT and a DELETE, but its history does not.
  const History now = co_await History::load(bucket, at, std::nullopt);
  const auto is_new = [&](const ArchivedVersion& each) { return !history.find(each.id); };
  if (std::ranges::none_of(now.versions(), is_new)) co_return true;
  co_await ignoring(
      co_await bucket.tree.unlink(at.key, bucket.caller, path::ExpectedFile(version.inode)).result(),
      Errc::not_found, Errc::exists);
  co_await history.mark_restored(version.inode, object.record.was_restored);
  co_return false;
}

Task<Result<Deleted>> delete_version(const OpenBucket& bucket, const Location& at, History& history,
                                     std::optional<Object> current, std::string id,
                                     WriteConditions conditions, bool bypass_governance) {
  if (current && current->version() == id) {
    co_await conditions.check(current);
    co_await unlock_for_delete(bucket, at.key, *at.entry, bypass_governance);
    if (!at.has_file() || !co_await restore_version(bucket, at, history, 0, conditions.expected_at(at)))
      co_await unlink_entry(bucket, at, conditions);
    co_await history.remove(at.entry->id);
    co_return Deleted{id, false};
  }
  const std::optional<ArchivedVersion> version = history.find(id);
  if (!version) co_return Deleted{id, false};
  const Object object = co_await history.load_version(*version);
  co_await history.check_may_remove(*version);
  co_await conditions.check(object);
  co_await unlock_for_delete(bucket, at.key, object.inode, bypass_governance);
  if (!current && version->is_delete_marker && history.versions().front().id == id)
    co_await restore_version(bucket, at, history, 1);
  co_await history.remove(version->inode);
  co_return Deleted{id, version->is_delete_marker};
}

Task<Result<Deleted>> delete_versioned(const OpenBucket& bucket, const Location& at, std::string version,
                                       WriteConditions conditions, bool bypass_governance) {
  const std::optional<Object> current = co_await current_object(bucket, at);
  History history = co_await History::load(bucket, at, current);
  const bool removes_current = current && (version.empty() || version == current->version());
  const u32 owner = removes_current ? at.entry->uid : bucket.caller.uid;
  co_await check_may_remove(bucket, history.guard(), owner);
  if (!version.empty())
    co_return co_await delete_version(bucket, at, history, current, version, conditions, bypass_governance);
  if (current) co_await conditions.check(current);
  if (!current && conditions.needs_object()) {
    if (history.versions().empty()) co_return Deleted();
    if (!conditions.accepts_any_object()) co_return precondition_failed();  // the latest is a delete marker
  }
  co_return co_await add_delete_marker(bucket, at, history, current, conditions);
}

}  // namespace

Task<Result<Deleted>> delete_locked(const OpenBucket& bucket, const Location& at, std::string version,
                                    WriteConditions conditions, bool bypass_governance) {
  if (bucket.record.versioning != Versioning::off && !at.name.empty()) {
    const Result<Deleted> deleted =
        co_await delete_versioned(bucket, at, std::move(version), conditions, bypass_governance).result();
    if (failed_with(deleted, Errc::not_permitted) && co_await was_locked_meanwhile(bucket.files(), at))
      co_return fail(Errc::busy, "the object was locked meanwhile; try again");
    co_return deleted;
  }
  if (!version.empty() && version != kNullVersion)
    co_return invalid_argument("this object has only the version null");
  std::optional<Object> current;
  if (at.name.empty() || conditions.needs_object()) current = co_await current_object(bucket, at);
  if (!current && conditions.needs_object()) co_return Deleted();  // such as a link to a directory
  if (current) co_await conditions.check(current);
  if (current && at.name.empty()) co_await hide_directory(bucket, at, *current);
  co_await ignoring(co_await unlink_entry(bucket, at, conditions).result(), Errc::not_found);
  co_return Deleted();
}

Task<void> prune_after_delete(const OpenBucket& bucket, Location at, Prune which) {
  if (!at.entry) {  // a directory's own key or an old version is gone, and nothing was emptied
    const Result<Object> deepest = co_await load_object(bucket.files(), at.directories.back());
    if (!deepest || !deepest->record.is_implied) co_return;
  }
  co_await prune_parents(bucket, std::move(at), which);
}

Task<Result<Deleted>> delete_object(const OpenBucket& bucket, std::string key, std::string version,
                                    WriteConditions conditions, bool bypass_governance) {
  if (!check_key(key)) co_return Deleted();
  Catalog::Lock lock = co_await bucket.lock(key);
  Location at = co_await locate(bucket, key);
  const Deleted deleted = co_await delete_locked(bucket, at, version, conditions, bypass_governance);
  lock.reset();
  if (at.entry || (at.has_parents() && at.name.empty()) || !version.empty())
    co_await prune_after_delete(bucket, std::move(at), Prune::emptied);
  co_return deleted;
}

}  // namespace claudefs::access::s3
