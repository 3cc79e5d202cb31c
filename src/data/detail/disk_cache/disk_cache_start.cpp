// DiskCache::start() and stop().
#include <algorithm>

#include "base/log.h"
#include "base/probe.h"
#include "data/detail/disk_cache/disk_cache_impl.h"
#include "runtime/direct_file.h"

namespace claudefs::data {

using namespace std::chrono_literals;
using runtime::Task;

constexpr runtime::Duration kStopTime = 5s;
constexpr u32 kSlotsLeast = 4;

std::unique_ptr<DiskCache> DiskCache::create(runtime::Env& env, Options options) {
  return std::make_unique<DiskCacheImpl>(env, std::move(options));
}

DiskCacheImpl::DiskCacheImpl(runtime::Env& env, Options options)
    : env_(env),
      options_(std::move(options)),
      shape_{options_.slot_bytes},
      slots_(static_cast<u32>(std::min<u64>(options_.bytes / shape_.bytes, EntryIndex::kSlotsMax))),
      index_(slots_),
      sequences_(slots_),
      work_(env.executor()),
      written_(env.executor()),
      scope_(env.executor()) {}

Task<void> DiskCacheImpl::start() {
  Result<void> done = co_await open_file();
  if (done) done = co_await find_entries();
  if (!done) {
    switch_off(done.error());
    co_return;
  }
  if (stopping_) co_return;
  state_ = State::on;
  log::info("cache", "the disk cache is on",
            {log::kv("file", options_.path), log::kv("bytes", u64{slots_} * shape_.bytes),
             log::kv("found_bytes", index_.bytes()), log::kv("found_chunks", index_.size())});
  scope_.spawn(write_behind(this));
}

Task<Result<void>> DiskCacheImpl::open_file() {
  if (slots_ < kSlotsLeast)
    co_return fail(Errc::invalid_argument,
                   fmt::format("{} bytes are too few for a disk cache", options_.bytes));
  auto step = options_.open_file ? options_.open_file(options_.path)
                                 : env_.disk().open(options_.path, runtime::OpenMode::create);
  file_ = co_await std::move(step);
  const u64 size = u64{slots_} * shape_.bytes;
  const u64 before = co_await file_->size();
  if (before > size) co_await file_->truncate(size);
  const Result<void> reserved = co_await file_->allocate(size).result();
  if (!reserved) {
    (void)co_await file_->truncate(std::min(before, size)).result();  // gives back what it got
    co_return reserved;
  }
  // What the cache gives is kept in memory elsewhere.
  if (auto* direct = dynamic_cast<runtime::DirectFile*>(file_.get())) co_await direct->go_direct();
  co_return Result<void>();
}

Task<Result<void>> DiskCacheImpl::find_entries() {
  state_ = State::finding;
  u64 newest = 0;
  for (u32 slot = 0; slot < slots_ && !stopping_; ++slot) {
    const u32 end = co_await find_entries_of(slot);
    if (sequences_[slot] <= newest) continue;
    newest = sequences_[slot];
    slot_ = slot;
    fill_ = end;
  }
  if (newest == 0) sequences_[slot_] = 1;
  co_return Result<void>();
}

Task<Result<u32>> DiskCacheImpl::find_entries_of(u32 slot) {
  constexpr u32 kMostly = 16_KiB;  // the tables of slots with large chunks are not longer
  const u64 at = u64{slot} * shape_.bytes + shape_.chunk_bytes();
  Buffer bytes = Buffer::allocate(std::min(kMostly, shape_.table_bytes()), runtime::DirectFile::kAlignment);
  co_await file_->read_at(at, bytes.mutable_span());
  if (slot_table_length(bytes) > bytes.size()) {
    bytes = Buffer::allocate(shape_.table_bytes(), runtime::DirectFile::kAlignment);
    co_await file_->read_at(at, bytes.mutable_span());
  }
  const Result<SlotTable> table = parse_slot_table(shape_, bytes);
  if (!table || table->slot != slot) co_return u32{0};
  sequences_[slot] = table->sequence;
  u32 end = 0;
  for (const SlotEntry& entry : table->entries) {
    // A chunk may be in two slots after a crash. Either will do.
    if (!index_.find(entry.name)) index_.add(slot, entry);
    end = std::max(end, entry.offset + entry.length);
  }
  index_.trim(slot);
  co_return end;
}

void DiskCacheImpl::switch_off(const Error& error) {
  if (state_ == State::off) return;
  state_ = State::off;
  work_.notify_all();
  log::warn("cache", "the disk cache is off until the next mount; content comes from the cluster",
            {log::kv("file", options_.path), log::kv("error", error.to_string())});
}

Task<void> DiskCacheImpl::stop() {
  stopping_ = true;
  work_.notify_all();
  if (state_ == State::on) (void)co_await written_.wait_until(env_.now() + kStopTime);
}

}  // namespace claudefs::data
