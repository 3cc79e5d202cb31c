#include "store/memory_kv.h"

#include <utility>

namespace claudefs::store {
namespace {
class MapIterator final : public KvIterator {
 public:
  explicit MapIterator(std::shared_ptr<const MemoryKv::Map> map)
      : map_(std::move(map)), at_(map_->end()), end_(at_) {}
  void seek(std::string_view key, std::string_view end) override {
    end_ = at_ = map_->lower_bound(SearchedKey(key));
    if (end.empty())
      end_ = map_->end();
    else if (at_ != map_->end() && at_->first.text < end)
      end_ = map_->lower_bound(SearchedKey(end));
  }
  bool valid() const override { return at_ != end_; }
  void next() override { ++at_; }
  std::string_view key() const override { return at_->first.text; }
  std::string_view value() const override { return at_->second; }

 private:
  std::shared_ptr<const MemoryKv::Map> map_;
  MemoryKv::Map::const_iterator at_;
  MemoryKv::Map::const_iterator end_;
};
class MemoryView final : public Kv {
 public:
  explicit MemoryView(MemoryKv& whole) : whole_(whole) {}
  Result<std::optional<std::string>> get(std::string_view key) const override { return whole_.get(key); }
  Result<void> write(const KvBatch& batch) override { return whole_.write(batch); }
  std::unique_ptr<KvIterator> iterate() const override { return whole_.iterate(); }
  runtime::Task<Result<void>> flush() override { return whole_.flush(); }
  u64 disk_bytes() const override { return 0; }
  std::unique_ptr<Kv> add_partition(runtime::Env& env) override { return whole_.add_partition(env); }
  std::unique_ptr<Kv> snapshot() override { return whole_.snapshot(); }

 private:
  MemoryKv& whole_;
};

}  // namespace

std::unique_ptr<Kv> MemoryKv::add_partition(runtime::Env&) { return std::make_unique<MemoryView>(*this); }

std::unique_ptr<Kv> MemoryKv::snapshot() {
  auto copy = std::make_unique<MemoryKv>();
  copy->now_ = now_;
  return copy;
}

Result<std::optional<std::string>> MemoryKv::get(std::string_view key) const {
  const auto at = now_->find(SearchedKey(key));
  if (at == now_->end()) return std::nullopt;
  return at->second;
}

// Iterators share the map, so a write copies it first while there is one.
MemoryKv::Map& MemoryKv::own() {
  if (now_.use_count() > 1) now_ = std::make_shared<Map>(*now_);
  return *now_;
}

Result<void> MemoryKv::write(const KvBatch& batch) {
  if (batch.empty()) return {};
  Map& map = own();
  Undo& undo = undo_.emplace_back();
  for (const KvBatch::Op& op : batch.ops()) {
    auto at = map.lower_bound(SearchedKey(op.key));
    const auto is_affected = [&] {
      if (at == map.end()) return false;
      return op.kind == KvBatch::Op::Kind::remove_range ? at->first.text < op.value
                                                        : at->first.text == op.key;
    };
    if (op.kind != KvBatch::Op::Kind::put) {
      for (; is_affected(); at = map.erase(at)) undo.emplace_back(at->first.text, std::move(at->second));
    } else if (is_affected()) {
      undo.emplace_back(op.key, std::exchange(at->second, op.value));
    } else {
      undo.emplace_back(op.key, std::nullopt);
      map.emplace_hint(at, op.key, op.value);
    }
  }
  return {};
}

std::unique_ptr<KvIterator> MemoryKv::iterate() const { return std::make_unique<MapIterator>(now_); }

runtime::Task<Result<void>> MemoryKv::flush() {
  undo_.clear();
  co_return Result<void>();
}

void MemoryKv::crash(runtime::Random& random) {
  Map& map = own();
  for (const std::size_t kept = random.between(0, undo_.size()); undo_.size() > kept; undo_.pop_back())
    for (auto row = undo_.back().rbegin(); row != undo_.back().rend(); ++row) {
      if (row->second)
        map.insert_or_assign(KeptKey(row->first), *row->second);
      else
        map.erase(KeptKey(row->first));
    }
  undo_.clear();
}

}  // namespace claudefs::store
