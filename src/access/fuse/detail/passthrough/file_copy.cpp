// Fills the file cache in the background.
#include "access/fuse/detail/passthrough/file_cache.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr unsigned kMaxCopiers = 4;
constexpr std::size_t kMaxQueuedCopies = 65'536;
constexpr u64 kFreeDiskPercent = 5;
constexpr runtime::Duration kPauseAfterDiskError = std::chrono::minutes(1);

}  // namespace

void FileCache::queue_copy(Job job) {
  if (paused_ || queued_.contains(job.key)) return;
  discard_versions(job.key.file);
  if (job.key.size > options_.max_bytes || jobs_.size() >= kMaxQueuedCopies) {
    ++stats_.skipped;
    return;
  }
  queued_.insert(job.key);
  jobs_.push_back(std::move(job));
  if (copiers_ < kMaxCopiers) scope_.spawn(run_copies());
}

Task<bool> FileCache::pause(runtime::Instant deadline) {
  paused_ = true;
  for (const Job& job : std::exchange(jobs_, {})) queued_.erase(job.key);
  while (copiers_ != 0)
    if (!co_await changed_.wait_until(deadline)) co_return false;
  co_return true;
}

Task<void> FileCache::run_copies() {
  ++copiers_;
  while (!jobs_.empty()) {
    const Job job = std::move(jobs_.front());
    jobs_.pop_front();
    const Result<void> copied = co_await copy(job).result();
    if (!is_usable(job.key)) ++stats_.skipped;
    queued_.erase(job.key);
    if (!copied && copied.error().code == Errc::not_found) {
      co_await start_over();
      continue;
    }
    if (copied || env_.now() < retry_at_) continue;
    retry_at_ = env_.now() + kPauseAfterDiskError;
    log::warn("fuse", "the passthrough cache adds no files for a minute; check its disk",
              {log::kv("error", copied.error().text)});
  }
  --copiers_;
  changed_.notify_all();
}

// Somebody has deleted the directory or its content.
Task<void> FileCache::start_over() {
  if (!std::exchange(stats_.on, false)) co_return;
  log::info("fuse", "the passthrough cache was deleted, and starts empty");
  for (auto& [key, entry] : entries_) entry.obsolete = true;
  co_await evict_down_to(0);
  const Result<std::string> directory = co_await options_.files->acquire_directory().result();
  stats_.on = directory.has_value();
  options_.files->report(directory ? Result<void>() : fail(directory.error()));
}

Task<Result<bool>> FileCache::make_space(u64 bytes) {
  const runtime::DiskSpace disk = co_await env_.disk().space(directory_);
  const u64 usable = disk.free + stats_.used_bytes;
  const u64 limit =
      std::min(options_.max_bytes, usable - std::min(usable, disk.total / 100 * kFreeDiskPercent));
  u64 pinned = 0;
  for (const auto& [key, count] : pins_) pinned += space_for(key);
  if (pinned + bytes > limit) co_return false;  // eviction would not help
  co_return co_await evict_down_to(limit - bytes);
}

Task<Result<void>> FileCache::copy(Job job) {
  if (!stats_.on || env_.now() < retry_at_) co_return Result<void>();
  const Result<client::Inode> inode = co_await fs_.get_attributes(job.inode).result();
  if (!inode || key_of(*inode) != job.key) co_return Result<void>();
  if (!co_await make_space(space_for(job.key))) co_return Result<void>();
  Entry& entry = add_entry(job.key);
  entry.busy = true;
  const std::string partial = directory_ + name_of(job.key) + ".partial";
  const client::OpenFlags flags{.caller = job.caller, .keep_access_time = true};
  const Result<client::Opened> source = co_await fs_.open_unaudited(job.inode, flags).result();
  Result<bool> written = false;
  if (source) {
    written = co_await write_copy(job, source->handle, partial).result();
    (void)co_await fs_.release(source->handle).result();
  }
  if (written.value_or(false)) {
    entry.complete = true;
    ++stats_.files;
  } else {
    entry.obsolete = true;
    (void)co_await env_.disk().remove(partial).result();
  }
  entry.busy = false;
  remove_if_obsolete(job.key);
  co_await std::move(written);
  co_return Result<void>();
}

Task<Result<bool>> FileCache::write_copy(Job job, client::HandleId source, std::string path) {
  Entry& entry = entries_.at(job.key);
  const auto file = co_await env_.disk().open(path, runtime::OpenMode::create_new);
  co_await file->allocate(job.key.size);
  u32 checksum = 0;
  for (u64 offset = 0; offset < job.key.size; offset += kPieceBytes) {
    const u64 length = std::min(kPieceBytes, job.key.size - offset);
    Result<client::ReadResult> got = co_await fs_.read(source, offset, length).result();
    if (!got || got->size() != length || paused_ || entry.obsolete) co_return false;
    const Result<client::Inode> now = co_await fs_.get_attributes(job.inode).result();
    if (!now || (key_of(*now) != job.key && !CFS_MUTANT(fuse_copy_mixes_versions))) co_return false;
    for (const Buffer& piece : got->pieces) checksum = crc32c(piece.span(), checksum);
    co_await file->write_at(offset, std::move(got->pieces));
    stats_.copied_bytes += length;
  }
  co_await file->flush();  // a write-back that failed later would change the content unnoticed
  entry.checksum = checksum;
  co_await env_.disk().rename(path, directory_ + name_of(job.key));
  entry.stamp = co_await read_stamp(job.key);
  entry.verified_at = env_.now();
  co_return true;
}

}  // namespace claudefs::access::fuse::detail
