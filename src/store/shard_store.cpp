#include "store/shard_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <set>

#include "base/crc32c.h"
#include "base/log.h"
#include "base/lru.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "runtime/sync.h"
#include "store/detail/fixed.h"
#include "store/detail/shard_place.h"
#include "store/detail/strip_index.h"

namespace claudefs::store {
namespace {
using namespace detail;
using runtime::Task;

// Opening a shard costs more than a small read in it. Each may take a file descriptor, and there are systems
// on which a process gets no more than 4096.
constexpr u64 kOpenMost = 2048;

// An open shard: all that a read needs besides the content.
struct OpenShard {
  std::unique_ptr<ShardImage> image;
  ShardHead head;
};

// State that the frames of reads and writes use, even if they are destroyed after the store.
struct InUse {
  explicit InUse(runtime::Executor& executor) : changed(executor) {}
  runtime::Condition changed;
  std::set<ShardKey> writing;
  u64 reserved = 0;  // bytes of shards being written
  std::size_t operations = 0;
};
class Operation {
 public:
  explicit Operation(std::shared_ptr<InUse> in_use) : in_use_(std::move(in_use)) { ++in_use_->operations; }
  Operation(const Operation&) = delete;
  Operation& operator=(const Operation&) = delete;
  ~Operation() {
    --in_use_->operations;
    in_use_->changed.notify_all();
  }

 private:
  std::shared_ptr<InUse> in_use_;
};
class Writing {
 public:
  Writing(std::shared_ptr<InUse> in_use, ShardKey key, u64 bytes)
      : in_use_(std::move(in_use)), key_(key), bytes_(bytes) {
    in_use_->writing.insert(key_);
    in_use_->reserved += bytes_;
  }
  Writing(const Writing&) = delete;
  Writing& operator=(const Writing&) = delete;
  ~Writing() {
    in_use_->writing.erase(key_);
    in_use_->reserved -= bytes_;
    in_use_->changed.notify_all();
  }

 private:
  std::shared_ptr<InUse> in_use_;
  ShardKey key_;
  u64 bytes_;
};

std::string name_of(const ShardKey& key) {
  return fmt::format("shard {:x}.{}.{}", key.segment.value, key.generation, key.index);
}

class PlacedShards final : public ShardStore {
 public:
  PlacedShards(runtime::Env& env, std::unique_ptr<ShardPlace> place, u64 bytes_max)
      : place_(std::move(place)), bytes_max_(bytes_max), in_use_(std::make_shared<InUse>(env.executor())) {}

  Task<Result<void>> start() {
    std::vector<ShardInfo> found = co_await place_->open();
    std::ranges::sort(found, {}, &ShardInfo::key);
    bytes_max_ = std::min(bytes_max_, place_->bytes_most());
    for (const ShardInfo& info : found) note(info);
    co_return Result<void>();
  }

  Task<Result<void>> write(ShardKey key, std::vector<Buffer> data) override {
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    u64 length = 0;
    for (const Buffer& piece : data) length += piece.size();
    if (length > kShardBytesMax) co_return fail(Errc::too_big, name_of(key) + " is too long");
    while (in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    const ShardInfo info{key, static_cast<u32>(length)};
    if (contains(key)) {
      const auto same = co_await holds_same(info, data).result();
      if (same && *same) co_return Result<void>();
      if (same) co_return fail(Errc::exists, name_of(key) + " is there with other bytes");
      // The existing shard is damaged, and this write repairs it.
      CFS_PROBE(store_shard_replaced, "a damaged shard is written anew");
      log::warn("store", "replacing a damaged shard", {log::kv("error", same.error().to_string())});
      while (in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    }
    const u64 bytes = place_->bytes_of(info.length);
    if (used_ + in_use_->reserved + bytes > capacity_bytes())
      co_return fail(Errc::no_space,
                     fmt::format("{}: {} of {} bytes are used", place_->name(), used_, capacity_bytes()));
    const Writing writing(in_use_, key, bytes);
    std::vector<Buffer> image;
    image.reserve(data.size() + 1);
    image.push_back(encode_shard_head(info, block_checksums(data)));
    for (Buffer& piece : data) image.push_back(std::move(piece));
    co_await place_->put(info, std::move(image));
    note(info);
    co_return Result<void>();
  }

  Task<Result<Buffer>> read(ShardKey key, u32 offset, u32 length) override {
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    const std::shared_ptr<OpenShard> shard = co_await open_shard(key);
    const ShardInfo& info = shard->head.info;
    if (u64{offset} + length > info.length)
      co_return fail(Errc::out_of_range, fmt::format("{} has {} bytes", name_of(key), info.length));
    const u32 from = offset / kShardBlock * kShardBlock;
    const u32 end =
        static_cast<u32>(std::min<u64>(u64{shard_blocks(offset + length)} * kShardBlock, info.length));
    if (length == 0) co_return Buffer();
    Buffer blocks = Buffer::allocate(round_up(end - from, kShardBlock), kShardBlock);
    u64 place = u64{shard_data_at(info.length)} + from;
    if (CFS_MUTANT(store_shard_reads_wrong_block, "store: a shard is read from one block too early") &&
        from != 0)
      place -= kShardBlock;
    const std::size_t got = co_await shard->image->read_at(place, blocks.mutable_span());
    if (got < end - from) co_return fail(Errc::corrupt, name_of(key) + " is cut short");
    for (u32 at = from; at < end; at += kShardBlock) {
      const Buffer block = blocks.slice(at - from, std::min(kShardBlock, end - at));
      if (crc32c(block) != shard->head.checksums[at / kShardBlock])
        co_return fail(Errc::corrupt, fmt::format("{}: the block at {} does not check", name_of(key), at));
    }
    co_return blocks.slice(offset - from, length);
  }

  Task<Result<void>> verify(ShardKey key) override {
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    const std::optional<u32> length = index_.find(key);
    if (!length) co_return fail(Errc::not_found, name_of(key) + " is not here");
    const ShardInfo info{key, *length};
    const Result<void> checked = co_await verify_all(info).result();
    // If the shard is being removed right now, wait for the end: the caller then asks whether it is still
    // held.
    while (!checked && in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    co_return checked;
  }

  Task<Result<void>> remove(ShardKey key) override {
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    while (in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    const std::optional<u32> length = index_.find(key);
    if (!length) co_return Result<void>();
    const ShardInfo info{key, *length};
    const Writing writing(in_use_, key, 0);
    const auto removed = co_await place_->remove(info).result();
    if (!removed && removed.error().code != Errc::not_found) co_return fail(removed.error());
    forget(key);
    co_return Result<void>();
  }

  std::vector<ShardInfo> list(std::optional<ShardKey> after, std::size_t count) const override {
    return index_.list(after, count);
  }
  bool contains(ShardKey key) const override { return index_.find(key).has_value(); }
  u64 used_bytes() const override { return used_; }
  u64 capacity_bytes() const override { return std::min(bytes_max_, bytes_there_); }
  void limit_to_free(u64 bytes) override { bytes_there_ = used_ + bytes; }

  Task<void> stop() override {
    stopping_ = true;
    while (in_use_->operations != 0) co_await in_use_->changed.wait();
    open_.reset();
    co_await place_->stop();
  }

 private:
  // Errors: corrupt and io_error mean that the existing shard cannot be trusted.
  Task<Result<bool>> holds_same(ShardInfo info, std::vector<Buffer> data) {
    if (index_.find(info.key) != info.length) co_return false;
    const Buffer present = co_await read(info.key, 0, info.length);
    std::size_t at = 0;
    for (const Buffer& piece : data) {
      if (!(present.slice(at, piece.size()) == piece)) co_return false;
      at += piece.size();
    }
    co_return true;
  }

  Task<Result<std::shared_ptr<OpenShard>>> open_shard(ShardKey key) {
    if (const auto* known = open_->find(key)) co_return *known;
    const std::optional<u32> length = index_.find(key);
    if (!length) co_return fail(Errc::not_found, name_of(key) + " is not here");
    const ShardInfo info{key, *length};
    const u64 before = forgotten_;
    auto shard = std::make_shared<OpenShard>();
    shard->image = co_await place_->find(info);
    Buffer bytes = Buffer::allocate(shard_data_at(info.length), kShardBlock);
    const std::size_t got = co_await shard->image->read_at(0, bytes.mutable_span());
    auto head = parse_shard_head_of(info, bytes.span().first(got));
    if (!head) co_return fail(head.error().code, place_->name_of(info) + ": " + head.error().text);
    shard->head = std::move(*head);
    // Do not keep it if the shard may have been removed or replaced during the read.
    if (forgotten_ != before || in_use_->writing.contains(key)) co_return shard;
    open_->put(key, shard, 1);
    co_return shard;
  }

  Task<Result<void>> verify_all(ShardInfo info) {
    const std::unique_ptr<ShardImage> image = co_await place_->find(info);
    // Read one block more than there should be, to check that the file ends where it must.
    const u64 most = round_up(shard_file_bytes(info.length), kShardBlock) + kShardBlock;
    Buffer bytes = Buffer::allocate(most, kShardBlock);
    const std::size_t got = co_await image->read_at(0, bytes.mutable_span());
    const Result<void> checked = check_shard_file(info, bytes.span().first(got));
    if (!checked) co_return fail(checked.error().code, place_->name_of(info) + ": " + checked.error().text);
    co_return co_await place_->verify(info).result();
  }

  void note(const ShardInfo& info) {
    forget(info.key);
    index_.insert(info);
    used_ += place_->bytes_of(info.length);
  }
  void forget(const ShardKey& key) {
    open_->erase(key);
    const std::optional<u32> length = index_.find(key);
    if (!length) return;
    used_ -= place_->bytes_of(*length);
    index_.erase(key);
    ++forgotten_;
  }

  std::unique_ptr<ShardPlace> place_;
  u64 bytes_max_;              // how much the store may use
  u64 bytes_there_ = ~u64{0};  // how much it could use, by the last look at the disk
  std::shared_ptr<InUse> in_use_;
  StripIndex index_;
  u64 used_ = 0;
  std::optional<Lru<ShardKey, std::shared_ptr<OpenShard>>> open_{kOpenMost};  // none after stop()
  u64 forgotten_ = 0;  // how many shards were forgotten so far
  bool stopping_ = false;
};
}  // namespace

namespace {
Task<Result<std::unique_ptr<ShardStore>>> open_place(runtime::Env& env, std::unique_ptr<ShardPlace> place,
                                                     u64 bytes_max) {
  auto store = std::make_unique<PlacedShards>(env, std::move(place), bytes_max);
  co_await store->start();
  co_return std::unique_ptr<ShardStore>(std::move(store));
}
}  // namespace

Task<Result<std::unique_ptr<ShardStore>>> ShardStore::open(runtime::Env& env, std::string directory,
                                                           u64 bytes_max) {
  return open_place(env, shards_in_directory(env, std::move(directory)), bytes_max);
}
Task<Result<std::unique_ptr<ShardStore>>> ShardStore::open_device(runtime::Env& env, std::string path,
                                                                  DeviceId device, u64 bytes_max) {
  return open_place(env, shards_on_device(env, std::move(path), device), bytes_max);
}

}  // namespace claudefs::store
