#include "store/shard_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <set>

#include "base/log.h"
#include "base/lru.h"
#include "base/mutant.h"
#include "base/pieces.h"
#include "base/probe.h"
#include "runtime/scope.h"
#include "runtime/sync.h"
#include "store/detail/blocks.h"
#include "store/detail/fixed.h"
#include "store/detail/shard_place.h"
#include "store/memory_kv.h"

namespace claudefs::store {
namespace {
using namespace detail;
using runtime::Task;

// Opening a shard costs more than a small read in it. Each may take a file descriptor, and there are systems
// on which a process gets no more than 4096.
constexpr u64 kOpenMost = 2048;
constexpr runtime::Duration kProgressEvery = std::chrono::seconds(10);
constexpr runtime::Duration kSummarizePause = std::chrono::milliseconds(100);  // all disks do it at once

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

ReadAt image_reader(ShardImage& image) {
  return [&image](u64 offset, MutableByteSpan into) { return image.read_at(offset, into); };
}

// `device` is null for a directory.
std::unique_ptr<ShardPlace> make_place(runtime::Env& env, std::string path,
                                       std::unique_ptr<runtime::File> device,
                                       const StripIndexOptions& options, StripIndex& index, LostStrip lost) {
  if (!device) return shards_in_arenas(env, path, options, index, std::move(lost));
  const auto make = as_zoned(*device) != nullptr ? shards_in_zones : shards_on_device;
  return make(env, std::move(path), std::move(device), options.device, index);
}

class PlacedShards final : public ShardStore {
 public:
  PlacedShards(runtime::Env& env, std::string path, std::unique_ptr<runtime::File> device, u64 bytes_max,
               const StripIndexOptions& options)
      : env_(env),
        index_(options.kv != nullptr ? *options.kv : own_kv_, options.device),
        place_(make_place(env, std::move(path), std::move(device), options, index_,
                          [this](ShardKey key) { close(key); })),
        bytes_max_(bytes_max),
        in_use_(std::make_shared<InUse>(env.executor())),
        background_(env.executor()) {}

  // Without an index nothing could be read, so a new one is built before the node serves.
  Task<Result<void>> start(runtime::Duration check_wait) {
    co_await place_->open();
    bytes_max_ = std::min(bytes_max_, place_->bytes_most());
    opened_ = env_.now();
    background_.spawn(check_index());
    for (runtime::Instant until = opened_ + check_wait; !checked_; until = env_.now() + kProgressEvery) {
      while (!checked_ && env_.now() < until) (void)co_await in_use_->changed.wait_until(until);
      if (checked_) break;
      if (place_->checked_share() > 0) log::info("store", index_status().error().text);
      if (index_.totals().built) co_return Result<void>();
    }
    co_return *checked_;
  }

  Result<void> index_status() const override {
    TRY(index_.status());
    if (checked_) return *checked_ ? Result<void>() : fail(Errc::io_error, checked_->error().text);
    const double share = place_->checked_share();
    const double seconds = std::chrono::duration<double>(env_.now() - opened_).count();
    return fail(Errc::overloaded,
                fmt::format("{}: checking the strip index after a start, {:.0f} % done{}", place_->name(),
                            100 * share,
                            share == 0 ? "" : fmt::format(", {:.0f} s left", seconds / share - seconds)));
  }

  Task<Result<void>> write(ShardKey key, std::vector<Buffer> data) override {
    return write_prepared(PreparedStrip::of(key, std::move(data), false));
  }
  Task<Result<void>> rewrite(ShardKey key, std::vector<Buffer> data) override {
    return write_prepared(PreparedStrip::of(key, std::move(data), true));
  }
  Task<Result<void>> write_prepared(PreparedStrip strip) override {
    const ShardKey key = strip.key;
    std::vector<Buffer>& data = strip.data;
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    const u64 length = size_of_pieces(data);
    if (length > kShardBytesMax) co_return fail(Errc::too_big, name_of(key) + " is too long");
    while (in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    const ShardInfo info{key, static_cast<u32>(length)};
    if (has_failed()) co_return index_status();
    const bool exists = contains(key), replaces = exists || !checked_;
    if (exists) {
      if (!CFS_MUTANT(store_index_trusted_unchecked)) co_await index_status();
      const auto same = co_await holds_same(info, data).result();
      if (same && *same) co_return Result<void>();
      if (same) co_return fail(Errc::exists, name_of(key) + " is there with other bytes");
      // The existing shard is damaged, and this write repairs it.
      CFS_PROBE(store_shard_replaced, "a damaged shard is written anew");
      log::warn("store", "replacing a damaged shard", {log::kv("error", same.error().to_string())});
      while (in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    }
    const u64 bytes = place_->bytes_of(info.length);
    if (used_bytes() + in_use_->reserved + bytes > capacity_bytes())
      co_return fail(Errc::no_space, fmt::format("{}: {} of {} bytes are used", place_->name(), used_bytes(),
                                                 capacity_bytes()));
    const Writing writing(in_use_, key, bytes);
    data.insert(data.begin(), std::move(strip.head));
    co_await place_->put(info, std::move(data),
                         strip.is_rewrite ? runtime::Lifetime::rewritten : runtime::Lifetime::fresh);
    if (replaces) close(key);
    co_return Result<void>();
  }

  Task<Result<Buffer>> read(ShardKey key, u32 offset, u32 length) override {
    return read_range(key, offset, length, true);
  }
  Task<Result<Buffer>> read_unverified(ShardKey key, u32 offset, u32 length) override {
    return read_range(key, offset, length, false);
  }

  Task<Result<void>> verify(ShardKey key) override { return inspect(key, Depth::content); }
  Task<Result<void>> probe(ShardKey key) override { return inspect(key, Depth::length); }

  Task<Result<void>> remove(ShardKey key) override {
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    while (in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    if (!checked_) co_return index_status();
    if (!contains(key)) co_return Result<void>();
    const ShardInfo info = co_await find(key);
    const Writing writing(in_use_, key, 0);
    const auto removed = co_await place_->remove(info).result();
    if (!removed && removed.error().code != Errc::not_found) co_return fail(removed.error());
    close(key);
    co_return Result<void>();
  }

  std::vector<ShardInfo> list(std::optional<ShardKey> after, std::size_t count) const override {
    return has_failed() ? std::vector<ShardInfo>() : index_.list(after, count);
  }
  bool contains(ShardKey key) const override { return !has_failed() && index_.find(key); }
  u64 used_bytes() const override { return index_.totals().bytes; }
  u64 capacity_bytes() const override { return std::min(bytes_max_, bytes_there_); }
  void limit_to_free(u64 bytes) override { bytes_there_ = used_bytes() + bytes; }
  DirectoryStats directory_stats() const override { return place_->stats(); }
  SharedDisks shared() const override { return {index_.shared()}; }
  Kv* index() const override { return &index_.shared()->kv; }
  void invalidate_index(const Error& why) override { index_.note_failure(why); }
  void stop_sharing() override { index_.shared()->close(); }

  Task<void> stop() override {
    stopping_ = true;
    stop_sharing();
    while (in_use_->operations != 0) co_await in_use_->changed.wait();
    open_.reset();
    co_await place_->stop();
    co_await background_.join();
  }

 private:
  enum class Depth : u8 { length, content };
  Task<Result<void>> inspect(ShardKey key, Depth depth) {
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    co_await index_status();
    const ShardInfo info = co_await find(key);
    Task<Result<void>> check = depth == Depth::content ? verify_all(info) : place_->probe(info);
    const Result<void> checked = co_await std::move(check).result();
    // If the shard is being removed right now, wait for the end: the caller then asks whether it is still
    // held.
    while (!checked && in_use_->writing.contains(key)) co_await in_use_->changed.wait();
    co_return checked;
  }

  Task<void> check_index() {
    checked_ = co_await place_->check();
    if (*checked_) {
      index_.mark_built();
      index_.shared()->open();
    } else if (!stopping_) {
      log::error("store", "the strips of a disk cannot be listed",
                 {log::kv("error", checked_->error().text)});
    }
    ++closed_;
    in_use_->changed.notify_all();
    while (!index_.totals().is_summarized && !stopping_ && !has_failed()) {
      co_await index_.summarize_next(env_);
      co_await env_.executor().sleep(kSummarizePause);
    }
  }
  bool has_failed() const { return !index_.status() || (checked_ && !*checked_); }

  Result<ShardInfo> find(const ShardKey& key) const {
    if (const std::optional<Strip> strip = index_.find(key)) return strip->info;
    TRY(index_.status());
    return fail(Errc::not_found, name_of(key) + " is not here");
  }

  Task<Result<Buffer>> read_range(ShardKey key, u32 offset, u32 length, bool verifies) {
    const Result<void> status = index_status();
    Result<Buffer> bytes = co_await read_indexed(key, offset, length, verifies || !status).result();
    // A wrong row must not look like a lost or damaged strip.
    if (!bytes && !status) co_return fail(status.error());
    co_return bytes;
  }

  Task<Result<Buffer>> read_indexed(ShardKey key, u32 offset, u32 length, bool verifies) {
    if (stopping_) co_return fail(Errc::cancelled, place_->name() + " is stopping");
    const Operation operation(in_use_);
    const std::shared_ptr<OpenShard> shard = co_await open_shard(key, verifies);
    co_return co_await read_shard_range(image_reader(*shard->image), &shard->head, offset, length, verifies)
        .result();
  }

  // Errors: corrupt and io_error mean that the existing shard cannot be trusted.
  Task<Result<bool>> holds_same(ShardInfo info, std::vector<Buffer> data) {
    if ((co_await find(info.key)).length != info.length) co_return false;
    co_await place_->probe(info);  // a deleted file can be read while it is open
    const Buffer present = co_await read(info.key, 0, info.length);
    std::size_t at = 0;
    for (const Buffer& piece : data) {
      if (!(present.slice(at, piece.size()) == piece)) co_return false;
      at += piece.size();
    }
    co_return true;
  }

  Task<Result<std::shared_ptr<OpenShard>>> open_shard(ShardKey key, bool with_checksums) {
    const auto* known = open_->find(key);
    if (known != nullptr && (!with_checksums || !(*known)->head.checksums.empty())) co_return *known;
    const ShardInfo info = co_await find(key);
    const u64 before = closed_;
    auto shard = std::make_shared<OpenShard>();
    shard->image = co_await place_->find(info);
    shard->head.info = info;
    if (with_checksums) {
      const Buffer bytes = co_await read_shard_head(image_reader(*shard->image), info);
      auto head = parse_shard_head_of(info, bytes);
      if (!head) co_return fail(head.error().code, place_->name_of(info) + ": " + head.error().text);
      shard->head = std::move(*head);
    }
    // Do not keep it if the shard may have been removed or replaced during the read.
    if (!checked_ || closed_ != before || in_use_->writing.contains(key)) co_return shard;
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

  void close(const ShardKey& key) {
    if (open_) open_->erase(key);
    ++closed_;
  }

  runtime::Env& env_;
  MemoryKv own_kv_;
  StripIndex index_;
  std::unique_ptr<ShardPlace> place_;
  u64 bytes_max_;              // how much the store may use
  u64 bytes_there_ = ~u64{0};  // how much it could use, by the last look at the disk
  std::shared_ptr<InUse> in_use_;
  runtime::Instant opened_{};
  std::optional<Result<void>> checked_;                                       // the outcome of check_index()
  std::optional<Lru<ShardKey, std::shared_ptr<OpenShard>>> open_{kOpenMost};  // none after stop()
  u64 closed_ = 0;  // counts the events that may outdate an open shard
  bool stopping_ = false;
  runtime::Scope background_;
};

Task<Result<std::unique_ptr<ShardStore>>> open_place(runtime::Env& env, DevicePath where, u64 bytes_max,
                                                     StripIndexOptions index) {
  std::unique_ptr<runtime::File> device;
  if (where.raw) device = co_await open_direct(env, where.path);
  auto store = std::make_unique<PlacedShards>(env, where.path, std::move(device), bytes_max, index);
  co_await store->start(index.check_wait);
  co_return std::unique_ptr<ShardStore>(std::move(store));
}
}  // namespace

PreparedStrip PreparedStrip::of(ShardKey key, std::vector<Buffer> data, bool is_rewrite) {
  const u64 length = size_of_pieces(data);
  Buffer head;
  if (length <= kShardBytesMax)
    head = encode_shard_head({key, static_cast<u32>(length)}, block_checksums(data));
  return {key, std::move(data), std::move(head), is_rewrite};
}

Task<Result<std::unique_ptr<ShardStore>>> ShardStore::open(runtime::Env& env, std::string directory,
                                                           u64 bytes_max, StripIndexOptions index) {
  return open_place(env, {std::move(directory), false}, bytes_max, std::move(index));
}
Task<Result<std::unique_ptr<ShardStore>>> ShardStore::open_device(runtime::Env& env, std::string path,
                                                                  u64 bytes_max, StripIndexOptions index) {
  return open_place(env, {std::move(path), true}, bytes_max, std::move(index));
}

}  // namespace claudefs::store
