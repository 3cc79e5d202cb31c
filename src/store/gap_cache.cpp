// Correctness rests on two rules: a gap is learned only from a scan of the current store, and every put cuts
// the gap that contains it. The rest decides which gaps are worth keeping.
#include <algorithm>
#include <array>

#include "base/check.h"
#include "base/mutant.h"
#include "base/ordered_key.h"
#include "store/detail/key_filter.h"
#include "store/kv_caches.h"

namespace claudefs::store {
namespace {

class GapIterator;

// Shared between a cache and its iterators.
struct KnownGaps {
  struct Gap {
    std::string first;
    bool has_tombstones = false;
    u64 last_use = 0;
  };
  using Map = KeyMap<Gap>;

  Map::iterator ending_after(std::string_view key) { return by_end.upper_bound(SearchedKey(key)); }
  bool hit(Map::iterator gap, std::string_view key) {
    if (gap == by_end.end() || key < gap->second.first) return false;
    gap->second.last_use = ++uses;
    return true;
  }

  void learn(std::string first, std::string end, bool has_tombstones) {
    CFS_CHECK(first < end);
    for (auto gap = ending_after(first); gap != by_end.end() && gap->second.first < end;
         gap = by_end.erase(gap)) {
      first = std::min(first, gap->second.first);
      end = std::max(end, gap->first.text);
      has_tombstones = has_tombstones || gap->second.has_tombstones;
    }
    if (by_end.size() >= options.max_gaps)  // evicts at least half
      std::erase_if(by_end,
                    [&](const auto& gap) { return uses - gap.second.last_use >= options.max_gaps / 2; });
    by_end.emplace(std::move(end), Gap{std::move(first), has_tombstones, ++uses});
  }

  // Keeps only one side, or a directory that fills up would leave a gap per name. A queue has its tombstones
  // before the new row; ascending numbers are looked up after it.
  void cut(const std::string& key) {
    const auto gap = ending_after(key);
    if (!hit(gap, key) || CFS_MUTANT(store_gap_hides_row)) return;
    if (gap->second.has_tombstones) {
      auto front = by_end.extract(gap);
      front.key() = KeptKey(key);
      if (front.mapped().first < key) by_end.insert(std::move(front));
    } else {
      gap->second.first.assign(key).push_back('\0');
      if (gap->second.first == gap->first.text) by_end.erase(gap);
    }
  }

  GapCacheOptions options;
  Map by_end;  // ends are exclusive; gaps do not overlap
  u64 uses = 0;
  std::vector<GapIterator*> current;  // those made since the last write
};

// Runs the store's iterator up to the next gap, and seeks again after it.
class GapIterator final : public KvIterator {
 public:
  GapIterator(const Kv& store, std::shared_ptr<KnownGaps> gaps) : store_(store), gaps_(std::move(gaps)) {
    gaps_->current.push_back(this);
  }
  ~GapIterator() override { std::erase(gaps_->current, this); }
  GapIterator(const GapIterator&) = delete;
  GapIterator& operator=(const GapIterator&) = delete;

  // Pins the view before a write. The gaps no longer describe it afterwards.
  void detach() {
    open();
    current_ = CFS_MUTANT(store_gap_of_old_view);
  }

  void seek(std::string_view key, std::string_view end) override {
    from_ = key;
    stop_ = key;
    end_ = end;
    begin_move();
    valid_ = false;
    if (resume()) finish_move(!valid_);
  }
  void next() override {
    from_.assign(below_->key()).push_back('\0');
    begin_move();
    below_->next();
    if (!arrived()) resume();
    finish_move(false);
  }
  bool valid() const override { return valid_; }
  std::string_view key() const override { return below_->key(); }
  std::string_view value() const override { return below_->value(); }
  Result<void> status() const override { return below_ ? below_->status() : Result<void>(); }

 private:
  void open() {
    if (!below_) below_ = store_.iterate();
  }
  bool is_in_range(std::string_view key) const { return end_.empty() || key < end_; }
  bool arrived() {
    valid_ = below_->valid();
    return valid_ || stop_ == end_ || !below_->status();
  }

  // Finds the first row from `stop_` on. Returns whether that took a seek in the store.
  bool resume() {
    for (bool sought = false;; sought = true) {
      std::string at = std::exchange(stop_, end_);
      if (current_) {
        auto gap = gaps_->ending_after(at);
        for (; is_in_range(at) && gaps_->hit(gap, at); ++gap, jumped_ = true) at = gap->first.text;
        if (gap != gaps_->by_end.end() && is_in_range(gap->second.first)) stop_ = gap->second.first;
      }
      if (!is_in_range(at)) return sought;
      open();
      below_->seek(at, stop_);
      if (arrived()) return true;
    }
  }

  void begin_move() {
    jumped_ = false;
    tombstones_before_ = below_ ? below_->tombstones_skipped() : 0;
  }
  void finish_move(bool scan_is_empty) {
    const u64 tombstones = below_->tombstones_skipped() - tombstones_before_;
    const bool costly = tombstones >= gaps_->options.min_tombstones;
    if (!current_ || !(costly || scan_is_empty || (jumped_ && tombstones != 0)) || !below_->status()) return;
    const std::string_view reached = valid_ ? below_->key() : std::string_view(end_);
    if (from_ < reached) gaps_->learn(from_, std::string(reached), costly || tombstones != 0);
  }

  const Kv& store_;
  std::shared_ptr<KnownGaps> gaps_;
  std::unique_ptr<KvIterator> below_;  // opened late: most scans of an idle shard lie inside a gap
  std::string from_;                   // where this move began
  std::string stop_;                   // the end that `below_` was given
  std::string end_;
  u64 tombstones_before_ = 0;
  bool current_ = true, valid_ = false, jumped_ = false;
};

class GapCache final : public KvWrapper {
 public:
  GapCache(std::unique_ptr<Kv> store, GapCacheOptions options)
      : KvWrapper(std::move(store)), filter_(options.max_gaps / 4) {
    gaps_->options = options;
  }

  Result<std::optional<std::string>> get(std::string_view key) const override {
    if (filter_.excludes(key) || gaps_->hit(gaps_->ending_after(key), key)) return std::nullopt;
    Result<std::optional<std::string>> row = below().get(key);
    if (!row || *row) return row;
    if (key.size() >= sizeof(u64)) look_ahead(key);
    if (const std::size_t rows = filter_.count_miss(key)) filter_.learn(key, *iterate(), rows);
    return row;
  }

  Result<void> write(const KvBatch& batch) override {
    detach_iterators();
    cut_gaps(batch);
    return below().write(batch);
  }

  std::unique_ptr<KvIterator> iterate() const override {
    return std::make_unique<GapIterator>(below(), gaps_);
  }

 private:
  void detach_iterators() {
    for (GapIterator* iterator : gaps_->current) iterator->detach();
    gaps_->current.clear();
  }
  void cut_gaps(const KvBatch& batch) {
    for (const KvBatch::Op& op : batch.ops()) {
      if (op.kind != KvBatch::Op::Kind::put) continue;
      gaps_->cut(op.key);
      filter_.add(op.key);
    }
  }

  // Inode and request numbers ascend, and each is looked up before it is stored. At the second miss among
  // keys that differ only in their last byte, one seek answers for the rest of them.
  void look_ahead(std::string_view key) const {
    const std::string_view block = key.substr(0, key.size() - 1);
    const std::size_t hash = std::hash<std::string_view>()(block);
    Misses& misses = misses_[hash % misses_.size()];
    if (misses.block != hash) misses = {hash, 0};
    if (++misses.count != 2) return;
    std::string end = end_of_prefix(block);
    const std::unique_ptr<KvIterator> next = below().iterate();
    next->seek(key, end);
    if (next->valid()) end = next->key();
    if (next->status() && key < end) gaps_->learn(std::string(key), std::move(end), false);
  }

  struct Misses {
    std::size_t block = 0;
    u64 count = 0;
  };
  std::shared_ptr<KnownGaps> gaps_ = std::make_shared<KnownGaps>();
  mutable std::array<Misses, 1024> misses_{};
  mutable detail::KeyFilter filter_;
};

}  // namespace

std::unique_ptr<Kv> with_gap_cache(std::unique_ptr<Kv> below, GapCacheOptions options) {
  return std::make_unique<GapCache>(std::move(below), options);
}

}  // namespace claudefs::store
