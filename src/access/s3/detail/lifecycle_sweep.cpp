// One pass over the keys that a bucket's rules select, with the rights of the rules' author. It also finds
// the earliest time at which anything can expire next, and no gateway looks at the bucket before then.
#include <algorithm>

#include "access/s3/detail/changes.h"
#include "access/s3/detail/history.h"
#include "access/s3/detail/key_walk.h"
#include "access/s3/detail/lifecycle.h"
#include "access/s3/detail/text.h"
#include "access/s3/detail/uploads.h"
#include "base/log.h"

namespace claudefs::access::s3 {
namespace {

constexpr std::size_t kSweepBatch = 256;

struct ExpiredParts {
  std::optional<Object> current;
  std::vector<ArchivedVersion> versions;  // in the order of their removal
  bool empty() const { return !current && versions.empty(); }
};

class LifecycleSweep {
 public:
  LifecycleSweep(const OpenBucket& bucket, i64 now, const runtime::Event& stopping)
      : bucket_(bucket), now_(now), stopping_(stopping) {}

  // Returns when to sweep again. Errors: cancelled.
  Task<Result<i64>> run() {
    std::set<std::string> prefixes;
    for (const LifecycleRule& rule : bucket_.record.lifecycle) {
      if (!rule.is_enabled) continue;
      expect_new_objects(rule);
      if (rule.days != 0 || rule.date != 0 || rule.noncurrent_days != 0 || rule.removes_markers)
        prefixes.insert(rule.prefix);
    }
    co_await abort_uploads();
    std::optional<std::string> walked;
    for (const std::string& prefix : prefixes) {
      if (walked && prefix.starts_with(*walked)) continue;
      walked = prefix;
      co_await tolerate(co_await sweep_prefix(prefix).result(), prefix);
    }
    if (failures_ != 0)
      log::warn("s3", "cannot expire objects",
                {log::kv("bucket", bucket_.record.name), log::kv("count", failures_),
                 log::kv("error", first_failure_)});
    co_return next_;
  }

 private:
  bool is_due(i64 at) {
    if (at > now_) next_ = std::min(next_, at);
    return at <= now_;
  }
  void look_tomorrow() { is_due(midnight_after(now_, 0)); }

  // What gets its key after now expires no earlier than this.
  void expect_new_objects(const LifecycleRule& rule) {
    for (const u32 days : {rule.days, rule.noncurrent_days, rule.upload_days})
      if (days != 0) is_due(midnight_after(now_, days));
    if ((rule.date != 0 && is_due(rule.date)) || rule.removes_markers || rule.kept_versions != 0 ||
        !rule.tags.empty())
      look_tomorrow();
  }

  // One key that cannot be removed must not keep all later ones.
  Result<void> tolerate(const Result<void>& outcome, const std::string& key) {
    if (outcome || failed_with(outcome, Errc::cancelled, Errc::timed_out, Errc::unavailable)) return outcome;
    look_tomorrow();
    if (failed_with(outcome, Errc::stale, Errc::busy, Errc::not_found)) return {};  // it was being changed
    ++bucket_.context.expiry_failures;
    if (failures_++ == 0) first_failure_ = fmt::format("{}: {}", key, fault_of(outcome.error()).message);
    return {};
  }

  Task<Result<void>> check_unchanged() const {
    const std::optional<Bucket> now = co_await bucket_.context.catalog.find_bucket(bucket_.record.name);
    if (stopping_.is_set() || !now || now->file != bucket_.record.file) co_return fail(Errc::cancelled);
    co_return Result<void>();
  }

  bool is_removable(const Inode& file) {
    if (meta::is_protected(file)) look_tomorrow();
    return !meta::is_protected(file);
  }

  Task<Result<void>> find_expired_versions(const Location& at, const History& history,
                                           std::optional<Object> current,
                                           std::vector<ArchivedVersion>& expired) {
    const std::vector<LifecycleRule>& rules = bucket_.record.lifecycle;
    std::optional<Object> top_marker;
    i64 succeeded = current ? current->inode.born.seconds : 0;
    u32 newer = 0;
    for (const ArchivedVersion& version : history.versions()) {
      Object object = co_await history.load_version(version);
      // A file's ctime is no earlier than the time at which it lost its key.
      const i64 since =
          std::max(std::exchange(succeeded, object.inode.born.seconds), object.inode.changed.seconds);
      if (!current && version.is_delete_marker && &version == &history.versions().front()) {
        top_marker = std::move(object);
        continue;
      }
      const auto expires = [&](const LifecycleRule& rule) {
        return rule.noncurrent_days != 0 && newer >= rule.kept_versions &&
               rule_applies(rule, at.key, object) && is_due(midnight_after(since, rule.noncurrent_days));
      };
      if (std::ranges::any_of(rules, expires) && is_removable(object.inode)) expired.push_back(version);
      ++newer;
    }
    std::ranges::reverse(expired);
    const auto removes_marker = [&](const LifecycleRule& rule) {
      return rule_applies(rule, at.key, *top_marker) &&
             (rule.removes_markers || (rule.date != 0 && is_due(rule.date)) ||
              (rule.days != 0 && is_due(midnight_after(top_marker->inode.born.seconds, rule.days))));
    };
    if (top_marker && expired.size() == newer && std::ranges::any_of(rules, removes_marker))
      expired.push_back(history.versions().front());
    co_return Result<void>();
  }

  // Sets `history` if the key can have versions.
  Task<Result<ExpiredParts>> find_expired(const Location& at, std::optional<History>& history) {
    ExpiredParts expired;
    const std::optional<Object> current = co_await current_object(bucket_, at);
    if (current && (!current->is_directory() || current->was_put())) {
      const std::optional<Expiry> expiry = expiry_of(bucket_.record, at.key, *current);
      if (expiry && is_due(expiry->at) && is_removable(current->inode)) expired.current = current;
    }
    if (bucket_.record.versioning == Versioning::off || at.name.empty()) co_return expired;
    history = co_await History::load(bucket_, at, current);
    co_await find_expired_versions(at, *history, current, expired.versions);
    co_return expired;
  }

  Task<Result<void>> sweep_key(std::string key, const Location* directory) {
    std::optional<History> history;
    Location at = co_await locate(bucket_, key, directory);
    if ((co_await find_expired(at, history)).empty()) co_return Result<void>();
    Catalog::Lock lock = co_await bucket_.lock(key);
    co_await check_unchanged();
    at = co_await locate(bucket_, key);
    const ExpiredParts expired = co_await find_expired(at, history);
    for (const ArchivedVersion& version : expired.versions) {
      co_await history->check_may_remove(version);
      co_await history->remove(version.inode);
      ++bucket_.context.expired_objects;
    }
    if (expired.current) {
      const WriteConditions unchanged{.if_match = expired.current->record.content.etag};
      co_await delete_locked(bucket_, at, "", unchanged, false);
      ++bucket_.context.expired_objects;
    }
    lock.reset();
    if (!expired.empty()) co_await prune_after_delete(bucket_, std::move(at), Prune::expired);
    co_return Result<void>();
  }

  Task<Result<void>> sweep_prefix(std::string prefix) {
    runtime::Env& env = bucket_.context.env;
    const KeyFilter filter{std::move(prefix), ""};
    const runtime::Instant began = env.now();
    const bool with_history = bucket_.record.versioning != Versioning::off;
    std::set<std::string> unreadable;
    for (std::string lowest;;) {
      co_await check_unchanged();
      const Freshness freshness{env.now(), began};
      const std::vector<ListedKey> keys =
          co_await walk_keys(bucket_, filter, freshness, lowest, kSweepBatch, with_history, &unreadable);
      NearbyDirectories directories;
      std::vector<Task<Result<void>>> sweeps;
      sweeps.reserve(keys.size());
      for (const ListedKey& listed : keys)
        sweeps.push_back(sweep_key(listed.key, co_await directories.of(bucket_, listed)));
      const std::vector<Result<void>> outcomes = co_await run_batched(env, std::move(sweeps));
      for (std::size_t i = 0; i < keys.size(); ++i) co_await tolerate(outcomes[i], keys[i].key);
      if (keys.size() < kSweepBatch) break;
      lowest = filter.successor(keys.back().key);
    }
    const Result<void> skipped =
        fail(Errc::access_denied,
             fmt::format("user {}, who set the rules, cannot read this directory", bucket_.caller.uid));
    for (const std::string& directory : unreadable) co_await tolerate(skipped, directory);
    co_return Result<void>();
  }

  Task<Result<void>> abort_if_expired(std::string id) {
    const std::optional<Upload> upload = co_await find_upload(bucket_, id);
    const auto expires = [&](const LifecycleRule& rule) {
      return rule.is_enabled && rule.upload_days != 0 && upload->record.key.starts_with(rule.prefix) &&
             is_due(midnight_after(upload->directory.born.seconds, rule.upload_days));
    };
    if (!upload || std::ranges::none_of(bucket_.record.lifecycle, expires)) co_return Result<void>();
    const Catalog::Lock lock = co_await lock_upload(bucket_, id);
    co_await check_unchanged();
    co_await remove_upload(bucket_, id);
    ++bucket_.context.expired_uploads;
    co_return Result<void>();
  }

  Task<Result<void>> abort_uploads() {
    const std::vector<std::string> ids = co_await upload_ids(bucket_);
    for (const std::string& id : ids)
      co_await tolerate(co_await abort_if_expired(id).result(), "upload " + id);
    co_return Result<void>();
  }

  const OpenBucket& bucket_;
  const i64 now_;
  const runtime::Event& stopping_;
  i64 next_ = INT64_MAX;
  u64 failures_ = 0;
  std::string first_failure_;
};

Task<Result<i64>> sweep_bucket(Context& context, std::string name, i64 now, const runtime::Event& stopping) {
  const AccessKey root;
  const OpenBucket opened = co_await open_bucket(context, std::move(name), root);
  const OpenBucket bucket = opened.on_behalf_of(opened.record.lifecycle_author);
  LifecycleSweep sweep(bucket, now, stopping);
  co_return co_await sweep.run().result();
}

}  // namespace

Task<Result<void>> apply_lifecycle(Context& context, Bucket record, const runtime::Event& stopping) {
  if (record.lifecycle.empty() || record.lifecycle_due > seconds_of(context.env.wall_now()))
    co_return Result<void>();
  const i64 now = co_await context.catalog.seconds_at_servers();
  // Other gateways leave the bucket alone, and take over after a day if this one dies.
  const i64 claim = now + 86'400;
  bool is_claimed = false;
  co_await context.catalog.update_bucket(record.name, [&](Bucket& bucket) {
    is_claimed = !bucket.lifecycle.empty() && bucket.lifecycle_due <= now;
    if (is_claimed) bucket.lifecycle_due = claim;
  });
  if (!is_claimed) co_return Result<void>();
  const Result<i64> next = co_await sweep_bucket(context, record.name, now, stopping).result();
  co_await context.catalog.update_bucket(record.name, [&](Bucket& bucket) {
    if (bucket.lifecycle_due == claim) bucket.lifecycle_due = next.value_or(now);  // new rules reset it
  });
  co_return ignoring(next, Errc::cancelled);
}

}  // namespace claudefs::access::s3
