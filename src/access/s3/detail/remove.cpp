#include <algorithm>

#include "access/s3/detail/changes.h"
#include "access/s3/detail/history.h"
#include "access/s3/detail/object_lock.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

// Returns true if the parent at `depth` is gone now.
Task<Result<bool>> prune_parent(const OpenBucket& bucket, const Location& at, std::size_t depth) {
  const InodeId above = at.directories[depth - 1].id;
  const std::string& name = at.parents[depth - 1];
  Catalog::Lock lock;  // against a PUT of the directory itself
  std::optional<Inode> directory;
  for (const bool is_locked : {false, true}) {
    if (is_locked) lock = co_await bucket.lock(at.parent_path(depth));
    directory = co_await bucket.lookup(above, name);
    if (!directory || directory->type != FileType::directory || directory->size != 0) co_return false;
    if (!(co_await load_object(bucket.files(), *directory)).record.is_implied) co_return false;
  }
  co_await bucket.files().remove_directory(above, name, bucket.caller, directory->changed);
  co_return true;
}

Task<Result<void>> unlink_entry(const OpenBucket& bucket, const Location& at, WriteConditions conditions) {
  if (!at.entry || at.entry->type == FileType::directory) co_return Result<void>();
  co_return busy_if_overtaken(
      co_await bucket.tree.unlink(at.key, bucket.caller, conditions.expected_at(at)).result());
}

Task<Result<void>> delete_directory(const OpenBucket& bucket, Location at, Object directory) {
  Result<void> removed = fail(Errc::not_empty);
  if (directory.inode.size == 0)
    removed = busy_if_overtaken(
        co_await bucket.tree.remove_directory(at.key, bucket.caller, directory.inode.changed).result());
  if (failed_with(removed, Errc::not_empty)) {  // it goes with the last key below it
    co_await bucket.check_access(directory.inode, meta::kMayWrite);
    const ObjectRecord implied{.is_implied = true};
    co_return co_await replace_record(bucket.files(), directory, implied).result();
  }
  co_await ignoring(removed, Errc::not_found, Errc::not_directory);
  at.directories.pop_back();
  co_await prune_parents(bucket, std::move(at));
  co_return Result<void>();
}

Task<Result<Deleted>> add_delete_marker(const OpenBucket& bucket, const Location& at, History& history,
                                        std::optional<Object> current, WriteConditions conditions) {
  const bool is_enabled = bucket.record.versioning == Versioning::enabled;
  const std::string id = is_enabled ? random_hex(bucket.context.env, 16) : kNullVersion;
  const std::optional<ArchivedVersion> superseded = is_enabled ? std::nullopt : history.find(kNullVersion);
  if (superseded)
    co_await check_may_remove(bucket, history.guard(),
                              (co_await history.load_version(*superseded)).inode.uid);
  const bool keeps_current = at.has_file() && (is_enabled || current->version() != kNullVersion);
  if (keeps_current) co_await history.archive(*current);
  co_await unlink_entry(bucket, at, conditions);
  co_await history.add_delete_marker(id);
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
  co_await allow_moving(bucket.files(), object.inode);
  const FilePtr file = co_await open_content(bucket, object);
  const Result<void> restored = co_await publish_object(bucket, at.key, file, replaced).result();
  if (!restored && (restored.error().code == Errc::exists || fault_of(restored.error()).status == 409))
    co_return false;
  co_await restored;
  if (at.has_file()) co_return true;
  // An absent key looks the same after a PUT and a DELETE, but its history does not.
  const History now = co_await History::load(bucket, at, std::nullopt);
  const auto is_new = [&](const ArchivedVersion& each) { return !history.find(each.id); };
  if (std::ranges::none_of(now.versions(), is_new)) co_return true;
  co_await ignoring(
      co_await bucket.tree.unlink(at.key, bucket.caller, path::ExpectedFile(version.inode)).result(),
      Errc::not_found, Errc::exists);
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
  co_await check_may_remove(bucket, history.guard(), object.inode.uid);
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
  co_await check_may_remove(bucket, history.guard(), removes_current ? at.entry->uid : bucket.caller.uid);
  if (!version.empty())
    co_return co_await delete_version(bucket, at, history, current, version, conditions, bypass_governance);
  if (current) co_await conditions.check(current);
  // A delete marker has no ETag that could match.
  if (!current && !history.versions().empty() && !conditions.if_match.empty() && conditions.if_match != "*")
    co_return precondition_failed();
  co_return co_await add_delete_marker(bucket, at, history, current, conditions);
}

}  // namespace

Task<void> prune_parents(const OpenBucket& bucket, Location at) {
  for (std::size_t depth = at.directories.size() - 1; depth > 0; --depth)
    if (!(co_await prune_parent(bucket, at, depth)).value_or(false)) break;
}

Task<Result<Deleted>> delete_object(const OpenBucket& bucket, std::string key, std::string version,
                                    std::string if_match, bool bypass_governance) {
  if (!check_key(key)) co_return Deleted();
  const Catalog::Lock lock = co_await bucket.lock(key);
  const Location at = co_await locate(bucket, key);
  const WriteConditions conditions{.if_match = std::move(if_match)};
  Deleted deleted;
  if (bucket.record.versioning != Versioning::off && !at.name.empty()) {
    deleted = co_await delete_versioned(bucket, at, std::move(version), conditions, bypass_governance);
  } else if (!version.empty() && version != kNullVersion) {
    co_return invalid_argument("this object has only the version null");
  } else {
    std::optional<Object> current;
    if (at.name.empty() || !conditions.if_match.empty()) current = co_await current_object(bucket, at);
    if (current) co_await conditions.check(current);
    if (current && at.name.empty()) co_await delete_directory(bucket, at, *current);
    co_await ignoring(co_await unlink_entry(bucket, at, conditions).result(), Errc::not_found);
  }
  if (at.entry) co_await prune_parents(bucket, at);
  co_return deleted;
}

}  // namespace claudefs::access::s3
