#include "data/shard_disks.h"

#include <algorithm>
#include <deque>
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

// What the views of all reactors know of the disks. The frame of a write may be destroyed after its view.
struct DisksState {
  struct One {
    explicit One(const std::string& name) : health("its data disk " + name) {}
    DiskHealth health;
    std::atomic<u64> under_way = 0;  // bytes that are being written
  };
  bool is_writing(ShardKey key) {
    const std::lock_guard held(lock);
    return writing.contains(key);
  }

  std::deque<One> disks;
  runtime::ThreadLock lock;  // for `writing`
  std::multiset<ShardKey> writing;
};

class UnderWay {
 public:
  UnderWay(std::atomic<u64>& sum, u64 bytes) : sum_(sum), bytes_(bytes) { sum_ += bytes_; }
  UnderWay(const UnderWay&) = delete;
  UnderWay& operator=(const UnderWay&) = delete;
  ~UnderWay() { sum_ -= bytes_; }

 private:
  std::atomic<u64>& sum_;
  u64 bytes_;
};

class Writing {
 public:
  Writing(std::shared_ptr<DisksState> state, ShardKey key) : state_(std::move(state)) {
    const std::lock_guard held(state_->lock);
    at_ = state_->writing.insert(key);
  }
  Writing(const Writing&) = delete;
  Writing& operator=(const Writing&) = delete;
  ~Writing() {
    const std::lock_guard held(state_->lock);
    state_->writing.erase(at_);
  }

 private:
  std::shared_ptr<DisksState> state_;
  std::multiset<ShardKey>::iterator at_;
};

class ShardDisksImpl final : public ShardDisks {
 public:
  ShardDisksImpl(runtime::Env& env, std::vector<std::unique_ptr<store::ShardStore>> stores,
                 std::shared_ptr<DisksState> state)
      : env_(env), state_(std::move(state)) {
    for (std::size_t i = 0; i < stores.size(); ++i) {
      std::ranges::copy(stores[i]->shared(), std::back_inserter(shared_));
      disks_.push_back(
          std::make_unique<One>(std::move(stores[i]), state_->disks[i].health, state_->disks[i].under_way));
    }
  }

  std::unique_ptr<store::ShardStore> view_for(runtime::Env& env) const override {
    std::vector<std::unique_ptr<store::ShardStore>> views;
    for (const auto& disk : disks_)
      if (!views.emplace_back(disk->shards->view_for(env))) return nullptr;
    return std::make_unique<ShardDisksImpl>(env, std::move(views), state_);
  }
  store::Kv* index() const override { return disks_.front()->shards->index(); }

  std::string fault(std::size_t disk) const override { return disks_[disk]->health.fault(); }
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
    const Writing writing(state_, strip.key);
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
      disk->health.note_read(bytes.error(), env_.now());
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
    for (One* disk : state_->is_writing(key) ? all() : to_ask(key)) {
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
    for (const auto& disk : disks_)
      if (disk->counts()) sum += disk->shards->used_bytes();
    return sum;
  }
  u64 capacity_bytes() const override {
    u64 sum = 0;
    for (const auto& disk : disks_)
      if (disk->counts()) sum += disk->shards->capacity_bytes();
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
    bool counts() const { return health.sound() || CFS_MUTANT(data_failed_disk_counts); }
    u64 free_bytes() const {
      const u64 capacity = shards->capacity_bytes();
      return capacity - std::min(capacity, shards->used_bytes() + under_way);
    }
    std::unique_ptr<store::ShardStore> shards;
    DiskHealth& health;
    std::atomic<u64>& under_way;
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
    const auto asked = store::disks_to_ask(*index(), shared_, key);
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
    std::vector<u64> ends;  // other reactors change the free space meanwhile
    for (const One* disk : disks) ends.push_back((ends.empty() ? 0 : ends.back()) + disk->free_bytes());
    if (ends.empty() || ends.back() == 0) return nullptr;
    const u64 point = env_.random().between(0, ends.back() - 1);
    return disks[static_cast<std::size_t>(std::ranges::upper_bound(ends, point) - ends.begin())];
  }
  // Of two different disks, the one with the shorter queue. So an empty or slow one does not set the pace.
  One* choose(std::vector<One*> disks) {
    One* const first = draw(disks);
    if (first == nullptr || first->under_way == 0) return first;
    std::erase(disks, first);
    One* const second = draw(disks);
    return second != nullptr && second->under_way < first->under_way ? second : first;
  }
  // The disk that has the shard comes first: it knows a retry, and replaces a damaged one.
  std::vector<One*> in_order_for(ShardKey key) {
    std::vector<One*> disks = sound();
    auto first = std::ranges::find_first_of(disks, holders(key));
    if (first == disks.end()) first = std::ranges::find(disks, choose(disks));
    std::ranges::rotate(disks, first);
    return disks;
  }

  runtime::Env& env_;
  const std::shared_ptr<DisksState> state_;
  std::vector<std::unique_ptr<One>> disks_;
  store::SharedDisks shared_;  // of each
};

}  // namespace

std::unique_ptr<ShardDisks> ShardDisks::create(runtime::Env& env, std::vector<Disk> disks) {
  const auto state = std::make_shared<DisksState>();
  std::vector<std::unique_ptr<store::ShardStore>> stores;
  for (Disk& disk : disks) {
    state->disks.emplace_back(disk.name);
    stores.push_back(std::move(disk.shards));
  }
  return std::make_unique<ShardDisksImpl>(env, std::move(stores), state);
}

}  // namespace claudefs::data
