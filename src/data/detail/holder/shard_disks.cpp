#include "data/shard_disks.h"

#include <algorithm>
#include <optional>
#include <set>

#include <fmt/format.h>

#include "base/mutant.h"
#include "base/pieces.h"
#include "base/probe.h"
#include "data/detail/holder/disk_health.h"

namespace claudefs::data {
namespace {

using runtime::Task;
using store::ShardInfo;
using store::ShardKey;

// Bytes that are being written to a disk. The frame of a write may be destroyed after the store.
class UnderWay {
 public:
  UnderWay(std::shared_ptr<u64> sum, u64 bytes) : sum_(std::move(sum)), bytes_(bytes) { *sum_ += bytes_; }
  UnderWay(const UnderWay&) = delete;
  UnderWay& operator=(const UnderWay&) = delete;
  ~UnderWay() { *sum_ -= bytes_; }

 private:
  std::shared_ptr<u64> sum_;
  u64 bytes_;
};

class Writing {
 public:
  using Keys = std::multiset<ShardKey>;
  Writing(std::shared_ptr<Keys> keys, ShardKey key) : keys_(std::move(keys)), at_(keys_->insert(key)) {}
  Writing(const Writing&) = delete;
  Writing& operator=(const Writing&) = delete;
  ~Writing() { keys_->erase(at_); }

 private:
  std::shared_ptr<Keys> keys_;  // a write may outlive its store
  Keys::iterator at_;
};

class ShardDisksImpl final : public ShardDisks {
 public:
  ShardDisksImpl(runtime::Env& env, std::vector<Disk> disks) : random_(env.random()) {
    for (Disk& disk : disks)
      disks_.push_back(
          std::make_unique<One>(std::move(disk.shards), DiskHealth(env, "its data disk " + disk.name)));
    for (const auto& disk : disks_) std::ranges::copy(disk->shards->shared(), std::back_inserter(shared_));
  }

  const std::string& fault(std::size_t disk) const override { return disks_[disk]->health.fault(); }
  void take_out(std::size_t disk, std::string why) override {
    disks_[disk]->health.take_out(std::move(why));
    disks_[disk]->shards->stop_sharing();
  }
  bool judges_disks() const override { return true; }
  Result<void> index_status() const override {
    for (const auto& disk : disks_)
      if (disk->health.sound() && disk->shards->is_checking_index()) return disk->shards->index_status();
    return {};
  }

  Task<Result<void>> write(ShardKey key, std::vector<Buffer> data) override {
    return write_prepared(store::PreparedStrip::of(key, std::move(data), false));
  }
  Task<Result<void>> rewrite(ShardKey key, std::vector<Buffer> data) override {
    return write_prepared(store::PreparedStrip::of(key, std::move(data), true));
  }
  Task<Result<void>> write_prepared(store::PreparedStrip strip) override {
    const u64 bytes = size_of_pieces(strip.data);
    const Writing writing(writing_, strip.key);
    std::optional<Error> full, failed;
    for (One* disk : in_order_for(strip.key)) {
      if (!disk->health.sound()) continue;  // since the order was made
      const UnderWay under_way(disk->under_way, bytes);
      Result<void> written = co_await disk->shards->write_prepared(strip).result();
      if (written) co_return written;
      Error error = disk->health.note_write(std::move(written.error()));
      if (!disk->health.sound()) {
        disk->shards->stop_sharing();
        CFS_PROBE(data_write_to_other_disk, "a shard goes to another disk of the node, because one fails");
        failed = std::move(error);
      } else if (error.code == Errc::no_space) {
        full = std::move(error);
      } else {
        co_return fail(std::move(error));
      }
    }
    if (full) co_return fail(std::move(*full));
    if (failed) co_return fail(std::move(*failed));
    co_return fail(Errc::io_error, "all data disks of this node are taken out");
  }

  Task<Result<Buffer>> read(ShardKey key, u32 offset, u32 length) override {
    return read_by(&ShardStore::read, key, offset, length);
  }
  Task<Result<Buffer>> read_unverified(ShardKey key, u32 offset, u32 length) override {
    return read_by(&ShardStore::read_unverified, key, offset, length);
  }
  Task<Result<Buffer>> read_by(decltype(&ShardStore::read) method, ShardKey key, u32 offset, u32 length) {
    Error error{Errc::not_found, fmt::format("segment {}'s shard {} is not here", key.segment, key.index)};
    const Result<void> status = index_status();
    for (One* disk : holders(key)) {
      Result<Buffer> bytes = co_await (*disk->shards.*method)(key, offset, length).result();
      if (bytes) co_return bytes;
      disk->health.note_read(bytes.error());
      if (!disk->health.sound()) disk->shards->stop_sharing();
      error = std::move(bytes.error());
    }
    co_return fail(status ? error : status.error());
  }

  // A disk that was away may bring back a shard that was made anew meanwhile. One good copy is enough.
  Task<Result<void>> verify(ShardKey key) override {
    Error error{Errc::not_found, fmt::format("segment {}'s shard {} is not here", key.segment, key.index)};
    const std::vector<One*> copies = holders(key);
    for (One* disk : copies) {
      Result<void> verified = co_await disk->shards->verify(key).result();
      if (!verified) {
        error = std::move(verified.error());
        continue;
      }
      for (One* other : copies)
        if (other != disk) (void)co_await other->shards->remove(key).result();
      co_return Result<void>();
    }
    co_return fail(std::move(error));
  }

  Task<Result<void>> probe(ShardKey key) override {
    Result<void> found = fail(Errc::not_found, "no disk has the shard");
    for (One* disk : holders(key))
      if (!found) found = co_await disk->shards->probe(key).result();
    co_return found;
  }

  Task<Result<void>> remove(ShardKey key) override {
    Result<void> out = index_status();
    // A disk's removal waits for its write of that strip, which has no row yet.
    for (One* disk : writing_->contains(key) ? all() : to_ask(key)) {
      Result<void> removed = co_await disk->shards->remove(key).result();
      if (!removed && disk->health.sound()) out = std::move(removed);
    }
    co_return out;
  }

  std::vector<ShardInfo> list(std::optional<ShardKey> after, std::size_t count) const override {
    std::vector<ShardInfo> out;
    const std::size_t share = store::list_share(count, disks_.size());
    do {
      std::vector<ShardInfo> page;
      std::optional<ShardKey> complete_through;  // nothing: every disk's list has ended
      for (const One* disk : sound()) {
        const std::vector<ShardInfo> more = disk->shards->list(after, share);
        page.insert(page.end(), more.begin(), more.end());
        if (!more.empty() && more.size() == share)
          complete_through = std::min(more.back().key, complete_through.value_or(more.back().key));
      }
      std::ranges::sort(page, {}, &ShardInfo::key);
      for (const ShardInfo& strip : page)
        if ((!complete_through || strip.key <= *complete_through) &&
            (out.empty() || out.back().key != strip.key))
          out.push_back(strip);
      after = complete_through;
    } while (after && out.size() < count);
    out.resize(std::min(out.size(), count));
    return out;
  }
  bool contains(ShardKey key) const override {
    return std::ranges::any_of(
        to_ask(key), [key](const One* disk) { return disk->counts() && disk->shards->contains(key); });
  }
  u64 used_bytes() const override {
    u64 sum = 0;
    for (const One* disk : sound()) sum += disk->shards->used_bytes();
    return sum;
  }
  u64 capacity_bytes() const override {
    u64 sum = 0;
    for (const One* disk : sound()) sum += disk->shards->capacity_bytes();
    return sum;
  }
  store::DirectoryStats directory_stats() const override {
    store::DirectoryStats sum;
    for (const auto& disk : disks_) {
      const store::DirectoryStats stats = disk->shards->directory_stats();
      sum.flushes += stats.flushes;
      sum.spare_bytes += stats.spare_bytes;
      sum.losses += stats.losses;
    }
    return sum;
  }
  store::SharedDisks shared() const override { return shared_; }
  void stop_sharing() override {
    for (const auto& disk : disks_) disk->shards->stop_sharing();
  }
  Task<void> stop() override {
    for (const auto& disk : disks_) co_await disk->shards->stop();
  }

 private:
  struct One {
    One(std::unique_ptr<store::ShardStore> s, DiskHealth h) : shards(std::move(s)), health(std::move(h)) {}
    bool counts() const { return health.sound() || CFS_MUTANT(data_failed_disk_counts); }
    u64 free_bytes() const {
      const u64 capacity = shards->capacity_bytes();
      return capacity - std::min(capacity, shards->used_bytes() + *under_way);
    }
    std::unique_ptr<store::ShardStore> shards;
    DiskHealth health;
    const std::shared_ptr<u64> under_way = std::make_shared<u64>(0);
  };

  std::vector<One*> sound() const {
    std::vector<One*> out;
    for (const auto& disk : disks_)
      if (disk->counts()) out.push_back(disk.get());
    return out;
  }
  std::vector<One*> all() const {
    std::vector<One*> out;
    for (const auto& disk : disks_) out.push_back(disk.get());
    return out;
  }
  // After an error of the index it returns all, which then fail by themselves.
  std::vector<One*> to_ask(ShardKey key) const {
    if (shared_.size() != disks_.size()) return all();
    const auto asked = store::disks_to_ask(*store::index_of(shared_), shared_, key);
    if (!asked) return all();
    std::vector<One*> out;
    for (const std::size_t position : *asked) out.push_back(disks_[position].get());
    return out;
  }
  // The sound ones come first.
  std::vector<One*> holders(ShardKey key) const {
    std::vector<One*> out = to_ask(key);
    std::erase_if(out, [key](const One* disk) { return !disk->shards->contains(key); });
    std::ranges::stable_partition(out, [](const One* disk) { return disk->health.sound(); });
    return out;
  }
  // Weighted by free space, so that all disks become full at the same time. Null if all are full.
  One* draw(const std::vector<One*>& disks) {
    u64 total = 0;
    for (const One* disk : disks) total += disk->free_bytes();
    if (total == 0) return nullptr;
    u64 point = random_.between(0, total - 1);
    for (One* disk : disks) {
      if (point < disk->free_bytes()) return disk;
      point -= disk->free_bytes();
    }
    return nullptr;
  }
  // Of two different disks, the one with the shorter queue. So an empty or slow one does not set the pace.
  One* choose(std::vector<One*> disks) {
    One* const first = draw(disks);
    if (first == nullptr || *first->under_way == 0) return first;
    std::erase(disks, first);
    One* const second = draw(disks);
    return second != nullptr && *second->under_way < *first->under_way ? second : first;
  }
  // The disk that has the shard comes first: it knows a retry, and replaces a damaged one.
  std::vector<One*> in_order_for(ShardKey key) {
    std::vector<One*> disks = sound();
    std::ranges::stable_sort(disks, std::greater(), &One::free_bytes);
    auto first = std::ranges::find_first_of(disks, holders(key));
    if (first == disks.end()) first = std::ranges::find(disks, choose(disks));
    if (first != disks.end()) std::rotate(disks.begin(), first, first + 1);
    return disks;
  }

  runtime::Random& random_;
  std::vector<std::unique_ptr<One>> disks_;
  store::SharedDisks shared_;  // of each
  const std::shared_ptr<Writing::Keys> writing_ = std::make_shared<Writing::Keys>();
};

}  // namespace

std::unique_ptr<ShardDisks> ShardDisks::create(runtime::Env& env, std::vector<Disk> disks) {
  return std::make_unique<ShardDisksImpl>(env, std::move(disks));
}

}  // namespace claudefs::data
