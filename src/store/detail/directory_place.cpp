#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/log.h"
#include "base/mutant.h"
#include "store/detail/directory_sync.h"
#include "store/detail/fixed.h"
#include "store/detail/shard_place.h"

namespace claudefs::store::detail {
namespace {
using runtime::File;
using runtime::Task;

constexpr std::string_view kTemporary = "tmp.";
constexpr unsigned kStripDirectories = 256;
constexpr std::size_t kStripsPerYield = 1024;

class FileImage final : public ShardImage {
 public:
  explicit FileImage(std::unique_ptr<File> file) : file_(std::move(file)) {}
  Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override {
    return file_->read_at(offset, into);
  }

 private:
  std::unique_ptr<File> file_;
};

Task<Result<void>> write_strip_file(runtime::Env* env, std::string path, std::vector<Buffer> image) {
  const std::unique_ptr<File> file = co_await env->disk().open(path, runtime::OpenMode::create);
  co_await file->write_at(0, std::move(image));
  if (!CFS_MUTANT(store_shard_skips_flush)) co_await file->flush();
  co_return Result<void>();
}

class DirectoryPlace final : public ShardPlace {
 public:
  DirectoryPlace(runtime::Env& env, std::string directory, StripIndex& index, DisplacedStrip displaced)
      : env_(env),
        index_(index),
        displaced_(std::move(displaced)),
        root_(std::move(directory) + "/shards"),
        own_temporary_(fmt::format("{}{}.", kTemporary, env.wall_now().ns)),
        syncs_(env) {}

  const std::string& name() const override { return root_; }
  std::string name_of(const ShardInfo& info) const override { return path(info); }
  u64 bytes_of(u32 length) const override { return shard_file_bytes(length); }
  u64 bytes_most() const override { return ~u64{0}; }
  DirectoryStats stats() const override { return {.flushes = flushes_ + syncs_.count()}; }

  Task<Result<void>> open() override {
    index_.shared()->change_files([this](SharedStrips::Files& files) { files.directory = root_; });
    co_await env_.disk().make_directory(root_);
    const std::vector<std::string> names = co_await env_.disk().list(root_);
    directories_.insert(names.begin(), names.end());
    if (!directories_.empty()) co_await env_.disk().sync_directory(root_);
    co_return Result<void>();
  }

  // The lengths are part of the names, so this reads only directories.
  Task<Result<void>> check() override {
    for (; checked_ < kStripDirectories; ++checked_) {
      if (stopping_) co_return fail(Errc::cancelled, root_ + " is stopping");
      std::vector<ShardInfo> found;
      const SegmentId sample{checked_};
      if (directories_.contains(shard_directory_name(sample))) found = co_await scan(directory_of(sample));
      co_await correct_index(std::move(found));
      written_during_scan_.clear();
    }
    co_return Result<void>();
  }
  double checked_share() const override { return static_cast<double>(checked_) / kStripDirectories; }

  // Writes and flushes the bytes under a temporary name, then renames the file.
  Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image, runtime::Lifetime) override {
    co_await prepare_directory(info.key.segment);
    const std::string directory = directory_of(info.key.segment);
    const std::string temporary = fmt::format("{}/{}{}", directory, own_temporary_, ++temporaries_);
    ++flushes_;
    auto stored = co_await write_strip_file(&env_, temporary, std::move(image)).result();
    if (stored) stored = co_await env_.disk().rename(temporary, path(info)).result();
    if (!stored) {
      (void)co_await env_.disk().remove(temporary).result();
      co_return fail(stored.error());
    }
    if (!CFS_MUTANT(store_shard_name_not_synced)) co_await syncs_.sync(directory);
    if (is_being_checked(info.key) && !CFS_MUTANT(store_index_drops_new_strip))
      written_during_scan_.insert(info.key);
    add_to_index(info);
    co_return index_.status();
  }

  Task<Result<std::unique_ptr<ShardImage>>> find(ShardInfo info) override {
    std::unique_ptr<File> file = co_await env_.disk().open(path(info), runtime::OpenMode::read_only);
    co_return std::unique_ptr<ShardImage>(new FileImage(std::move(file)));
  }
  Task<Result<void>> remove(ShardInfo info) override {
    const Result<void> removed = co_await env_.disk().remove(path(info)).result();
    if (removed || removed.error().code == Errc::not_found) index_.erase(info.key);
    co_return removed;
  }
  Task<Result<void>> verify(ShardInfo) override { co_return Result<void>(); }  // the file system does that
  Task<Result<void>> probe(ShardInfo info) override {
    const std::unique_ptr<File> file = co_await env_.disk().open(path(info), runtime::OpenMode::read_only);
    const u64 bytes = co_await file->size();
    if (bytes < bytes_of(info.length)) co_return fail(Errc::corrupt, path(info) + " is truncated");
    co_return Result<void>();
  }
  Task<void> stop() override {
    stopping_ = true;
    co_return;
  }

 private:
  std::string directory_of(SegmentId segment) const { return root_ + "/" + shard_directory_name(segment); }
  std::string path(const ShardInfo& info) const {
    return directory_of(info.key.segment) + "/" + shard_file_name(info);
  }

  bool is_being_checked(const ShardKey& key) const {
    return key.segment.value % kStripDirectories == checked_;
  }

  Task<Result<void>> correct_index(std::vector<ShardInfo> found) {
    const auto identity = [](const ShardInfo& info) { return std::pair(info.key, info.length); };
    std::ranges::sort(found, {}, identity);
    std::vector<bool> indexed(found.size());
    for (std::optional<ShardKey> after;; co_await env_.executor().yield()) {
      const std::vector<ShardInfo> page =
          index_.list_directory(static_cast<u8>(checked_), after, kStripsPerYield);
      for (const ShardInfo& row : page) {
        const auto file = std::ranges::lower_bound(found, identity(row), {}, identity);
        if (file != found.end() && identity(*file) == identity(row))
          indexed[static_cast<std::size_t>(file - found.begin())] = true;
        else if (!written_during_scan_.contains(row.key))
          index_.erase(row.key);
      }
      if (page.size() < kStripsPerYield) break;
      after = page.back().key;
    }
    for (std::size_t i = 0; i < found.size(); ++i) {
      if (!indexed[i]) {
        const std::optional<Strip> other = index_.find(found[i].key);
        if (!other) add_to_index(found[i]);
        if (other && !other->runs.empty()) co_await keep_one_copy(found[i]);
      }
      if ((i + 1) % kStripsPerYield == 0) co_await env_.executor().yield();
    }
    co_return index_.status();
  }

  void add_to_index(const ShardInfo& info) {
    if (const std::optional<Strip> old = index_.put({info}); old && !old->runs.empty()) displaced_(*old);
  }

  // An arena has this strip too. A crash has undone the removal of either copy, which may be damaged.
  Task<void> keep_one_copy(ShardInfo info) {
    const Result<void> checked = co_await check_file(info).result();
    if (checked)
      add_to_index(info);
    else if (checked.error().code == Errc::corrupt)
      (void)co_await env_.disk().remove(path(info)).result();
  }

  Task<Result<void>> check_file(ShardInfo info) {
    const std::unique_ptr<ShardImage> image = co_await find(info);
    Buffer bytes = Buffer::allocate(round_up(bytes_of(info.length) + 1, kShardBlock), kShardBlock);
    const std::size_t got = co_await image->read_at(0, bytes.mutable_span());
    co_return check_shard_file(info, bytes.span().first(got));
  }

  Task<Result<std::vector<ShardInfo>>> scan(std::string directory) {
    const std::vector<std::string> names = co_await env_.disk().list(directory);
    std::vector<ShardInfo> out;
    for (const std::string& name : names) {
      if (name.starts_with(own_temporary_)) continue;
      if (name.starts_with(kTemporary))
        co_await env_.disk().remove(directory + "/" + name);
      else if (const auto info = parse_shard_file_name(name); info && is_being_checked(info->key))
        out.push_back(*info);
      else
        log::warn("store", "not a shard", {log::kv("file", directory + "/" + name)});
    }
    // The last process may have died after a rename. A repeated write finds that shard and flushes nothing.
    if (!out.empty() && !CFS_MUTANT(store_trusts_unsynced_shard))
      co_await env_.disk().sync_directory(directory);
    co_return out;
  }

  Task<Result<void>> prepare_directory(SegmentId segment) {
    const std::string name = shard_directory_name(segment);
    if (directories_.contains(name)) co_return Result<void>();
    co_await env_.disk().make_directory(root_ + "/" + name);
    directories_.insert(name);
    co_return Result<void>();
  }

  runtime::Env& env_;
  StripIndex& index_;
  DisplacedStrip displaced_;
  std::string root_;
  std::string own_temporary_;  // tells writes in progress from leftovers
  DirectorySync syncs_;
  std::set<std::string> directories_;  // directories that exist durably
  u64 temporaries_ = 0;
  u64 flushes_ = 0;
  unsigned checked_ = 0;  // directories
  std::set<ShardKey> written_during_scan_;
  bool stopping_ = false;
};
}  // namespace

std::unique_ptr<ShardPlace> shards_in_directory(runtime::Env& env, std::string directory, StripIndex& index,
                                                DisplacedStrip displaced) {
  return std::make_unique<DirectoryPlace>(env, std::move(directory), index, std::move(displaced));
}

}  // namespace claudefs::store::detail
