#include "access/fuse/detail/passthrough/file_cache.h"

#include <bit>

#include "access/fuse/detail/passthrough/copy_name.h"
#include "base/crc32c.h"
#include "base/log.h"
#include "base/mutant.h"

namespace claudefs::access::fuse::detail {
namespace {

constexpr std::size_t kMaxCopies = 1'000'000;  // limits the index in memory
constexpr unsigned kMaxVerifiers = 32;
constexpr runtime::Duration kVerifyInterval = std::chrono::hours(24);
constexpr runtime::Duration kOpenWaitsForVerify = std::chrono::seconds(2);

template <class... T>
std::array<u64, 4> digest_of_numbers(const net::ClusterId& cluster, T... numbers) {
  const auto id = std::bit_cast<std::array<u64, 2>>(cluster);
  const std::array words{id[0], id[1], static_cast<u64>(numbers)...};
  return std::bit_cast<std::array<u64, 4>>(net::sha256(std::as_bytes(std::span(words))));
}

}  // namespace

// The times cover buffered writes, and data versions that recur after a restore or a lost session.
CopyKey FileCache::key_of(const client::Inode& inode) {
  const client::SnapshotInode id =
      fs_.snapshot_inode(inode.id).value_or(client::SnapshotInode{.inode = inode.id});
  const u64 file =
      digest_of_numbers(options_.cluster, inode.volume.value, id.snapshot.value, id.inode.value)[0];
  const auto version =
      digest_of_numbers(options_.cluster, id.inode.value, inode.data_version, inode.modified.seconds,
                        inode.modified.nanoseconds, inode.changed.seconds, inode.changed.nanoseconds);
  return {file, version[0], version[1], inode.size};
}

std::string FileCache::name_of(const CopyKey& key) const {
  return CopyName{key, entries_.at(key).checksum}.text();
}

Task<void> FileCache::load_when_free() {
  for (;;) {
    const Result<void> loaded = co_await load().result();
    stats_.on = loaded.has_value();
    options_.files->report(loaded);
    if (loaded || loaded.error().code != Errc::busy) co_return;
    co_await env_.executor().sleep(std::chrono::seconds(1));
  }
}

Task<Result<void>> FileCache::load() {
  directory_ = co_await options_.files->acquire_directory() + "/";
  const std::vector<std::string> names = co_await env_.disk().list(directory_);
  for (const std::string& name : names) {
    const std::optional<CopyName> found = CopyName::parse(name);
    if (!found || found->key.size > options_.max_bytes || entries_.contains(found->key)) {
      (void)co_await env_.disk().remove(directory_ + name).result();
      continue;
    }
    add_entry(found->key) = {.checksum = found->checksum, .complete = true};
    if (++stats_.files % 4096 == 0) co_await env_.executor().sleep(std::chrono::milliseconds(1));
  }
  co_await evict_down_to(options_.max_bytes);
  co_return Result<void>();
}

FileCache::Entry& FileCache::add_entry(const CopyKey& key) {
  stats_.used_bytes += space_for(key);
  return entries_[key];
}

bool FileCache::is_usable(const CopyKey& key) const {
  const auto found = entries_.find(key);
  return found != entries_.end() && found->second.complete && !found->second.obsolete;
}

Task<u32> FileCache::open(CopyKey key, InodeId inode, client::Caller caller) {
  if (!stats_.on) co_return 0;
  if (!entries_.contains(key)) queue_copy({key, inode, std::move(caller)});
  if (!is_usable(key)) co_return 0;
  pin(key);
  const Entry& entry = entries_.at(key);
  const bool is_due = !entry.stamp || env_.now() - entry.verified_at >= kVerifyInterval;
  if (is_due && !entry.busy && verifiers_ < kMaxVerifiers) scope_.spawn(verify(key));
  const runtime::Instant deadline = env_.now() + kOpenWaitsForVerify;
  while (is_due && entry.busy)
    if (!co_await changed_.wait_until(deadline)) break;
  u32 id = 0;
  if (entry.stamp && !entry.obsolete) {
    const Result<BackingFiles::Backing> backing = co_await options_.files->open(name_of(key)).result();
    if (backing) id = backing->id;
    if (!backing || backing->stamp != entry.stamp)
      discard_damaged(key, backing ? Error{Errc::corrupt, "another program modified it"} : backing.error());
    if (!entry.obsolete) co_return id;
  }
  close(key, id);
  co_return 0;
}

void FileCache::close(const CopyKey& key, u32 backing) {
  if (backing != 0) options_.files->close(backing);
  if (--pins_.at(key) == 0) pins_.erase(key);
  remove_if_obsolete(key);
}

Task<void> FileCache::verify(CopyKey key) {
  entries_.at(key).busy = true;
  ++verifiers_;
  const Result<void> checked = co_await check_content(key).result();
  --verifiers_;
  if (!checked) discard_damaged(key, checked.error());
  entries_.at(key).busy = false;
  remove_if_obsolete(key);
  changed_.notify_all();
}

Task<Result<u64>> FileCache::read_stamp(CopyKey key) {
  const BackingFiles::Backing backing = co_await options_.files->open(name_of(key));
  options_.files->close(backing.id);
  co_return backing.stamp;
}

Task<Result<void>> FileCache::check_content(CopyKey key) {
  const u64 stamp = co_await read_stamp(key);
  const auto file = co_await env_.disk().open(directory_ + name_of(key), runtime::OpenMode::read_only);
  Buffer piece = Buffer::allocate(std::min(kPieceBytes, key.size + 1));
  u32 checksum = 0;
  u64 size = 0;
  for (std::size_t got = piece.size(); got == piece.size() && size <= key.size; size += got) {
    got = co_await file->read_at(size, piece.mutable_span());
    checksum = crc32c(piece.span().first(got), checksum);
  }
  Entry& entry = entries_.at(key);
  if (size != key.size || (checksum != entry.checksum && !CFS_MUTANT(fuse_trusts_cached_file)))
    co_return fail(Errc::corrupt, "its checksum is wrong");
  entry.stamp = stamp;
  entry.verified_at = env_.now();
  co_return Result<void>();
}

void FileCache::discard_damaged(const CopyKey& key, const Error& error) {
  if (std::exchange(entries_.at(key).obsolete, true)) return;
  if (std::has_single_bit(++stats_.damaged))
    log::warn("fuse", "a copy in the passthrough cache is damaged; the file is read from the cluster",
              {log::kv("error", error.text), log::kv("total", stats_.damaged)});
}

void FileCache::discard_versions(u64 file) {
  for (auto at = entries_.lower_bound({file}); at != entries_.end() && at->first.file == file;) {
    at->second.obsolete = true;
    remove_if_obsolete((at++)->first);
  }
}

void FileCache::remove_if_obsolete(const CopyKey& key) {
  const auto found = entries_.find(key);
  if (found != entries_.end() && found->second.obsolete && !found->second.busy && !pins_.contains(key))
    scope_.spawn(remove(key));
}

Task<void> FileCache::remove(CopyKey key) {
  Entry& entry = entries_.at(key);
  entry.busy = entry.obsolete = true;
  (void)co_await env_.disk().remove(directory_ + name_of(key)).result();
  stats_.used_bytes -= space_for(key);
  if (entry.complete) --stats_.files;
  entries_.erase(key);
}

// Victims are random, because LRU never hits in a repeated scan that does not fit.
Task<bool> FileCache::evict_down_to(u64 max_bytes) {
  const auto is_idle = [this](const auto& each) { return !each.second.busy && !pins_.contains(each.first); };
  while (stats_.used_bytes > max_bytes || entries_.size() >= kMaxCopies) {
    auto victim = std::find_if(entries_.lower_bound({env_.random().next()}), entries_.end(), is_idle);
    if (victim == entries_.end()) victim = std::ranges::find_if(entries_, is_idle);
    if (victim == entries_.end()) co_return false;
    ++stats_.evicted;
    co_await remove(victim->first);
  }
  co_return true;
}

}  // namespace claudefs::access::fuse::detail
