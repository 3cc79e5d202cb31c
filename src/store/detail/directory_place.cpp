#include <fmt/format.h>

#include <set>

#include "base/log.h"
#include "base/mutant.h"
#include "store/detail/directory_sync.h"
#include "store/detail/shard_place.h"

namespace claudefs::store::detail {
namespace {
using runtime::File;
using runtime::Task;

constexpr std::string_view kTemporary = "tmp.";

class FileImage final : public ShardImage {
 public:
  explicit FileImage(std::unique_ptr<File> file) : file_(std::move(file)) {}
  Task<Result<std::size_t>> read_at(u64 offset, MutableByteSpan into) override {
    return file_->read_at(offset, into);
  }

 private:
  std::unique_ptr<File> file_;
};

class DirectoryPlace final : public ShardPlace {
 public:
  DirectoryPlace(runtime::Env& env, std::string directory)
      : env_(env), root_(std::move(directory) + "/shards"), syncs_(env) {}

  const std::string& name() const override { return root_; }
  std::string name_of(const ShardInfo& info) const override { return path(info); }
  u64 bytes_of(u32 length) const override { return shard_file_bytes(length); }
  u64 bytes_most() const override { return ~u64{0}; }

  // The lengths are part of the names, so opening reads only directories.
  Task<Result<std::vector<ShardInfo>>> open() override {
    co_await env_.disk().make_directory(root_);
    const std::vector<std::string> names = co_await env_.disk().list(root_);
    std::vector<ShardInfo> out;
    for (const std::string& name : names) {
      if (name.size() != 2) continue;
      const std::vector<ShardInfo> found = co_await scan(root_ + "/" + name);
      out.insert(out.end(), found.begin(), found.end());
      directories_.insert(name);
    }
    if (!directories_.empty()) co_await env_.disk().sync_directory(root_);
    co_return out;
  }

  // Writes and flushes the bytes under a temporary name, then renames the file.
  Task<Result<void>> put(ShardInfo info, std::vector<Buffer> image) override {
    co_await prepare_directory(info.key.segment);
    const std::string directory = directory_of(info.key.segment);
    const std::string temporary = fmt::format("{}/{}{}", directory, kTemporary, ++temporaries_);
    auto stored = co_await put_temporary(temporary, std::move(image)).result();
    if (stored) stored = co_await env_.disk().rename(temporary, path(info)).result();
    if (!stored) {
      (void)co_await env_.disk().remove(temporary).result();
      co_return fail(stored.error());
    }
    if (CFS_MUTANT(store_shard_name_not_synced, "store: the name of a new shard is not made durable"))
      co_return Result<void>();
    co_return co_await syncs_.sync(directory).result();
  }

  Task<Result<std::unique_ptr<ShardImage>>> find(ShardInfo info) override {
    std::unique_ptr<File> file = co_await env_.disk().open(path(info), runtime::OpenMode::read_only);
    co_return std::unique_ptr<ShardImage>(new FileImage(std::move(file)));
  }
  Task<Result<void>> remove(ShardInfo info) override { return env_.disk().remove(path(info)); }
  Task<Result<void>> verify(ShardInfo) override { co_return Result<void>(); }  // the file system does that
  Task<void> stop() override { co_return; }

 private:
  std::string directory_of(SegmentId segment) const { return root_ + "/" + shard_directory_name(segment); }
  std::string path(const ShardInfo& info) const {
    return directory_of(info.key.segment) + "/" + shard_file_name(info);
  }

  Task<Result<std::vector<ShardInfo>>> scan(std::string directory) {
    const std::vector<std::string> names = co_await env_.disk().list(directory);
    std::vector<ShardInfo> out;
    for (const std::string& name : names) {
      if (name.starts_with(kTemporary))
        co_await env_.disk().remove(directory + "/" + name);
      else if (const auto info = parse_shard_file_name(name))
        out.push_back(*info);
      else
        log::warn("store", "not a shard", {log::kv("file", directory + "/" + name)});
    }
    // The last process may have died after a rename. A repeated write finds that shard and flushes nothing.
    if (!out.empty() &&
        !CFS_MUTANT(store_trusts_unsynced_shard, "store: a node counts on a shard that a power cut may take"))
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

  Task<Result<void>> put_temporary(std::string temporary, std::vector<Buffer> image) {
    const std::unique_ptr<File> file = co_await env_.disk().open(temporary, runtime::OpenMode::create);
    co_await file->write_at(0, std::move(image));
    if (!CFS_MUTANT(store_shard_skips_flush, "store: a shard is acknowledged before its bytes are flushed"))
      co_await file->flush();
    co_return Result<void>();
  }

  runtime::Env& env_;
  std::string root_;
  DirectorySync syncs_;
  std::set<std::string> directories_;  // directories that exist durably
  u64 temporaries_ = 0;
};
}  // namespace

std::unique_ptr<ShardPlace> shards_in_directory(runtime::Env& env, std::string directory) {
  return std::make_unique<DirectoryPlace>(env, std::move(directory));
}

}  // namespace claudefs::store::detail
