#include "store/detail/empty_ranges.h"

#include <algorithm>

#include "base/mutant.h"

namespace claudefs::store::detail {

// Lets `below` run up to the next known range, and seeks again behind that.
class EmptyRanges::Iterator final : public KvIterator {
 public:
  Iterator(EmptyRanges& known, std::unique_ptr<KvIterator> below)
      : known_(known), below_(std::move(below)), writes_(known.writes_) {}

  void seek(std::string_view key, std::string_view end) override {
    from_ = key;
    end_ = end;
    seek_below();
    settle();
  }
  void next() override {
    from_ = below_->key();
    from_.push_back('\0');
    passed_before_ = known_.removed_passed_;
    below_->next();
    settle();
  }
  bool valid() const override { return valid_; }
  std::string_view key() const override { return below_->key(); }
  std::string_view value() const override { return below_->value(); }
  Result<void> status() const override { return below_->status(); }

 private:
  // After a write, `below` shows other rows than those that the ranges speak of.
  bool is_current() const {
    return writes_ == known_.writes_ ||
           CFS_MUTANT(store_empty_range_of_old_view, "store: an older view takes today's empty ranges");
  }

  void seek_below() {
    stop_ = end_;
    if (is_current()) {
      auto range = known_.ranges_.upper_bound(from_);
      if (range != known_.ranges_.end() && range->second.first <= from_) {
        range->second.used = ++known_.uses_;
        from_ = range->first;
        ++range;
      }
      if (range != known_.ranges_.end() && (end_.empty() || range->second.first < end_))
        stop_ = range->second.first;
    }
    passed_before_ = known_.removed_passed_;
    below_->seek(from_, stop_);
  }

  void settle() {
    for (;;) {
      valid_ = below_->valid();
      if (!valid_ && !below_->status()) return;
      const std::string_view reached = valid_ ? below_->key() : std::string_view(stop_);
      const u64 removed = known_.removed_passed_ - passed_before_;
      if (removed != 0 && from_ < reached && is_current()) known_.learn(from_, std::string(reached), removed);
      if (valid_ || stop_ == end_) return;
      from_ = stop_;
      seek_below();
    }
  }

  EmptyRanges& known_;
  std::unique_ptr<KvIterator> below_;
  const u64 writes_;
  std::string from_;  // no row lies between this key and where `below` stands
  std::string stop_;  // the end that `below` was given
  std::string end_;
  u64 passed_before_ = 0;
  bool valid_ = false;
};

std::unique_ptr<KvIterator> EmptyRanges::skip_in(std::unique_ptr<KvIterator> below) {
  return std::make_unique<Iterator>(*this, std::move(below));
}

// A new row ends the range in which it lies. What is behind it is forgotten: else a directory that is filled
// again would leave a range behind each name. Queues grow at their end, so they keep their range.
void EmptyRanges::note(const KvBatch& batch) {
  ++writes_;
  if (CFS_MUTANT(store_empty_range_hides_row, "store: scans miss a row in a range that was empty")) return;
  for (const KvBatch::Op& op : batch.ops()) {
    if (op.kind != KvBatch::Op::Kind::put) continue;
    const auto range = ranges_.upper_bound(op.key);
    if (range == ranges_.end() || op.key < range->second.first) continue;
    auto rest = ranges_.extract(range);
    rest.key() = op.key;
    if (rest.mapped().first < op.key) ranges_.insert(std::move(rest));
  }
}

void EmptyRanges::learn(std::string first, std::string end, u64 removed) {
  bool grows = false;
  for (auto range = ranges_.lower_bound(first); range != ranges_.end() && range->second.first <= end;) {
    first = std::min(first, range->second.first);
    end = std::max(end, range->first);
    range = ranges_.erase(range);
    grows = true;
  }
  if (!grows && removed < kRemovedLeast) return;
  if (ranges_.size() == kRangesMost)
    ranges_.erase(std::ranges::min_element(ranges_, {}, [](const auto& range) { return range.second.used; }));
  ranges_.emplace(std::move(end), Range{std::move(first), ++uses_});
}

}  // namespace claudefs::store::detail
