#include "store/memory_kv.h"

#include <algorithm>
#include <utility>

namespace claudefs::store {
namespace {

using MemoryPages = MemoryKv::Pages;

constexpr std::size_t kMemoryPageRows = 128;

// The last page that begins at or before the key, or else the first. There must be one.
std::size_t memory_page_of(const MemoryPages& pages, const SearchedKey& key) {
  const auto after = std::partition_point(pages.begin() + 1, pages.end(),
                                          [&key](const auto& page) { return !(key < page->begin()->first); });
  return static_cast<std::size_t>(after - pages.begin()) - 1;
}

class MapIterator final : public KvIterator {
 public:
  explicit MapIterator(std::shared_ptr<const MemoryPages> pages)
      : pages_(std::move(pages)), page_(pages_->size()) {}
  void seek(std::string_view key, std::string_view end) override {
    if (pages_->empty()) return;
    end_ = end;
    page_ = memory_page_of(*pages_, SearchedKey(key));
    at_ = (*pages_)[page_]->lower_bound(SearchedKey(key));
    settle();
  }
  bool valid() const override { return page_ != pages_->size(); }
  void next() override {
    ++at_;
    settle();
  }
  std::string_view key() const override { return at_->first.text; }
  std::string_view value() const override { return at_->second; }

 private:
  void settle() {
    if (at_ == (*pages_)[page_]->end() && ++page_ != pages_->size()) at_ = (*pages_)[page_]->begin();
    if (valid() && !end_.empty() && key() >= end_) page_ = pages_->size();
  }

  std::shared_ptr<const MemoryPages> pages_;
  std::size_t page_;
  MemoryKv::Page::const_iterator at_;
  std::string end_;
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
  if (now_->empty()) return std::nullopt;
  const SearchedKey searched(key);
  const Page& page = *(*now_)[memory_page_of(*now_, searched)];
  const auto at = page.find(searched);
  if (at == page.end()) return std::nullopt;
  return at->second;
}

MemoryKv::Page& MemoryKv::own(std::size_t page) {
  if (now_.use_count() > 1) now_ = std::make_shared<Pages>(*now_);
  if (page == now_->size()) now_->push_back(std::make_shared<Page>());
  std::shared_ptr<Page>& rows = (*now_)[page];
  if (rows.use_count() > 1) rows = std::make_shared<Page>(*rows);
  return *rows;
}

std::optional<std::string> MemoryKv::put(std::string_view key, std::string value) {
  const SearchedKey searched(key);
  const std::size_t number = now_->empty() ? 0 : memory_page_of(*now_, searched);
  Page& page = own(number);
  const auto at = page.lower_bound(searched);
  if (at != page.end() && at->first.text == key) return std::exchange(at->second, std::move(value));
  page.emplace_hint(at, std::string(key), std::move(value));
  if (page.size() > kMemoryPageRows) {
    auto upper = std::make_shared<Page>();
    while (upper->size() < page.size()) upper->insert(upper->begin(), page.extract(std::prev(page.end())));
    now_->insert(now_->begin() + static_cast<std::ptrdiff_t>(number) + 1, std::move(upper));
  }
  return std::nullopt;
}

std::optional<std::string> MemoryKv::remove(std::string_view key) {
  if (now_->empty()) return std::nullopt;
  const SearchedKey searched(key);
  const std::size_t number = memory_page_of(*now_, searched);
  Page& page = own(number);
  const auto at = page.find(searched);
  if (at == page.end()) return std::nullopt;
  std::string value = std::move(page.extract(at).mapped());
  if (page.empty()) now_->erase(now_->begin() + static_cast<std::ptrdiff_t>(number));
  return value;
}

Result<void> MemoryKv::write(const KvBatch& batch) {
  if (batch.empty()) return {};
  Undo& undo = undo_.emplace_back();
  for (const KvBatch::Op& op : batch.ops()) {
    if (op.kind == KvBatch::Op::Kind::put) {
      undo.emplace_back(op.key, put(op.key, op.value));
    } else if (op.kind == KvBatch::Op::Kind::remove) {
      undo.emplace_back(op.key, remove(op.key));
    } else if (op.key < op.value) {
      MapIterator rows(now_);
      for (rows.seek(op.key, op.value); rows.valid(); rows.next())
        undo.emplace_back(rows.key(), remove(rows.key()));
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
  for (const std::size_t kept = random.between(0, undo_.size()); undo_.size() > kept; undo_.pop_back())
    for (auto row = undo_.back().rbegin(); row != undo_.back().rend(); ++row) {
      if (row->second)
        put(row->first, std::move(*row->second));
      else
        remove(row->first);
    }
  undo_.clear();
}

}  // namespace claudefs::store
