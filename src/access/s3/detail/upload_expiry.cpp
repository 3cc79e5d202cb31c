#include <fcntl.h>

#include "access/s3/detail/uploads.h"
#include "base/log.h"

namespace claudefs::access::s3 {
namespace {

constexpr runtime::Duration kExpiryInterval = std::chrono::hours(1);

// A gateway with a wrong clock must not abort the uploads of all others.
Task<Result<i64>> seconds_at_servers(const OpenBucket& bucket) {
  const FilePtr file =
      bucket.context.hold(co_await bucket.tree.open(kPrivateDirectory, Caller(), O_TMPFILE | O_WRONLY));
  co_return file->inode().born.seconds;
}

Task<Result<void>> expire_upload(const OpenBucket& bucket, InodeId uploads, std::string id, i64 idle_since) {
  Catalog::Lock lock;
  for (const bool is_locked : {false, true}) {
    if (is_locked) lock = co_await lock_upload(bucket, id);
    const std::optional<Inode> directory = co_await bucket.lookup(uploads, id);
    if (!directory || directory->modified.seconds >= idle_since) co_return Result<void>();
  }
  co_await remove_upload(bucket, id);
  ++bucket.context.expired_uploads;
  log::info("s3", "aborted an abandoned upload", {log::kv("bucket", bucket.record.name), log::kv("id", id)});
  co_return Result<void>();
}

Task<Result<void>> expire_in_bucket(Context& context, std::string name, runtime::Duration max_idle,
                                    runtime::Event& stopping) {
  const AccessKey root;
  const OpenBucket bucket = co_await open_bucket(context, std::move(name), root);
  const std::optional<Inode> uploads = co_await bucket.private_directory("uploads", false);
  if (!uploads || uploads->size == 0) co_return Result<void>();
  const i64 idle_since = co_await seconds_at_servers(bucket) - max_idle / std::chrono::seconds(1);
  const std::vector<std::string> ids = co_await upload_ids(bucket);
  for (const std::string& id : ids)
    if (!stopping.is_set()) co_await expire_upload(bucket, uploads->id, id, idle_since);
  co_return Result<void>();
}

}  // namespace

Task<void> expire_uploads(Context& context, runtime::Duration max_idle, runtime::Event& stopping) {
  while (!co_await stopping.wait_until(context.env.now() + std::min(max_idle, kExpiryInterval))) {
    const Result<std::vector<Bucket>> buckets = co_await context.catalog.list_buckets();
    if (!buckets) {
      log::warn("s3", "cannot expire uploads", {log::kv("error", buckets.error().to_string())});
      continue;
    }
    for (const Bucket& bucket : *buckets) {
      if (stopping.is_set()) break;
      const Result<void> done = co_await expire_in_bucket(context, bucket.name, max_idle, stopping);
      if (!done)
        log::warn("s3", "cannot expire uploads",
                  {log::kv("bucket", bucket.name), log::kv("error", fault_of(done.error()).message)});
    }
  }
}

}  // namespace claudefs::access::s3
