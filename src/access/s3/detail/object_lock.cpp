#include "access/s3/detail/object_lock.h"

#include "access/s3/detail/fencing.h"
#include "access/s3/detail/text.h"

namespace claudefs::access::s3 {
namespace {

constexpr const char* kLockModeHeader = "x-amz-object-lock-mode";
constexpr const char* kLockUntilHeader = "x-amz-object-lock-retain-until-date";
constexpr const char* kLegalHoldHeader = "x-amz-object-lock-legal-hold";

}  // namespace

const char* lock_mode_name(meta::RetentionMode mode) {
  return mode == meta::RetentionMode::compliance ? "COMPLIANCE" : "GOVERNANCE";
}

std::optional<meta::RetentionMode> parse_lock_mode(std::string_view text) {
  for (const auto mode : {meta::RetentionMode::governance, meta::RetentionMode::compliance})
    if (text == lock_mode_name(mode)) return mode;
  return std::nullopt;
}

std::optional<bool> parse_legal_hold(std::string_view text) {
  if (text != "ON" && text != "OFF") return std::nullopt;
  return text == "ON";
}

Result<void> check_has_object_lock(const Bucket& bucket) {
  if (bucket.object_lock) return {};
  return invalid_request("the bucket has no Object Lock; enable it with PutObjectLockConfiguration");
}

Result<ObjectLock> lock_from_headers(const http::Request& request, const Bucket& bucket) {
  const std::string_view mode = request.header(kLockModeHeader), until = request.header(kLockUntilHeader),
                         hold = request.header(kLegalHoldHeader);
  ObjectLock lock;
  if (mode.empty() && until.empty() && hold.empty()) return lock;
  TRY(check_has_object_lock(bucket));
  if (!hold.empty() && !parse_legal_hold(hold)) return invalid_argument("a legal hold is ON or OFF");
  lock.legal_hold = hold == "ON";
  if (mode.empty() && until.empty()) return lock;
  const std::optional<meta::RetentionMode> parsed_mode = parse_lock_mode(mode);
  const std::optional<i64> parsed_until = parse_iso_date(until);
  if (!parsed_mode || !parsed_until)
    return invalid_argument(
        "a lock needs a mode, GOVERNANCE or COMPLIANCE, and an ISO 8601 retain-until date");
  lock.mode = *parsed_mode;
  lock.until = *parsed_until;
  return lock;
}

bool bypasses_governance(const http::Request& request) {
  return lower_case(request.header("x-amz-bypass-governance-retention")) == "true";
}

Task<Result<void>> add_lock_headers(client::FileSystem& files, Inode file, Headers& headers) {
  if (!meta::is_retained(file)) co_return Result<void>();
  const meta::Retention retention = (co_await client::get_retention(files, file.id)).retention;
  if (retention.legal_hold) headers.emplace_back(kLegalHoldHeader, "ON");
  if (retention.mode == meta::RetentionMode::none) co_return Result<void>();
  headers.emplace_back(kLockModeHeader, lock_mode_name(retention.mode));
  headers.emplace_back(kLockUntilHeader, iso_date(retention.until));
  co_return Result<void>();
}

Task<Result<void>> check_lock_allowed(client::FileSystem& files, InodeId inode, u64 seconds) {
  const meta::RetentionStatus status = co_await client::get_retention(files, inode);
  const Result<void> allowed = meta::check_period_allowed(status.policy, seconds);
  if (!allowed) co_return invalid_request(allowed.error().text);
  co_return allowed;
}

Task<Result<std::optional<meta::RetentionChange>>> plan_lock(const OpenBucket& bucket, ObjectLock asked) {
  meta::RetentionChange change{.mode = asked.mode, .until = asked.until};
  if (asked.legal_hold) change.legal_hold = true;
  const i64 now = seconds_of(bucket.context.env.wall_now());
  if (asked.mode == meta::RetentionMode::none) {
    change.mode = bucket.record.default_lock.mode;
    change.seconds = bucket.record.default_lock.seconds();
  } else if (asked.until <= now) {
    co_return invalid_argument("the retain-until date must be in the future");
  }
  if (!change.sets_period() && !change.legal_hold) co_return std::nullopt;
  const u64 seconds = change.until != 0 ? static_cast<u64>(change.until - now) : change.seconds;
  co_await check_lock_allowed(bucket.files(), bucket.tree.root(), seconds);
  co_return change;
}

Task<Result<void>> apply_lock(const OpenBucket& bucket, Inode file, meta::RetentionChange change) {
  change.if_data_version = file.data_version;
  co_return busy_if_overtaken(co_await client::set_retention(bucket.files(), file.id, change).result());
}

std::string path_of_key(const OpenBucket& bucket, const std::string& key) {
  const std::string& directory = bucket.record.place.directory;
  return (directory.empty() ? "/" : "/" + directory + "/") + key;
}

Task<Result<void>> allow_moving(client::FileSystem& files, Inode version) {
  if (!meta::is_retained(version) || (version.flags & meta::kMovable) != 0) co_return Result<void>();
  const meta::RetentionChange movable{.movable = true};
  co_return co_await client::set_retention(files, version.id, movable).result();
}

Task<Result<bool>> was_locked_meanwhile(client::FileSystem& files, const Location& at) {
  if (!at.has_file() || meta::is_retained(*at.entry)) co_return false;
  co_return meta::is_retained(co_await files.get_attributes(at.entry->id));
}

Task<Result<void>> unlock_for_delete(const OpenBucket& bucket, std::string key, Inode version,
                                     bool bypass_governance) {
  if (!meta::is_protected(version)) co_return Result<void>();
  if (!bypass_governance || (version.flags & meta::kChattrFlags) != 0 ||
      (co_await client::get_retention(bucket.files(), version.id)).retention.legal_hold)
    co_return meta::write_protected(version);
  const meta::RetentionChange cleared{
      .clear = true, .bypass_governance = true, .path = path_of_key(bucket, key)};
  co_return co_await client::set_retention(bucket.files(), version.id, cleared, bucket.caller).result();
}

Task<Result<void>> mark_transient(client::FileSystem& files, InodeId file) {
  return files.set_xattr(file, meta::kTransientXattr, Buffer(), meta::XattrMode::set);
}

}  // namespace claudefs::access::s3
