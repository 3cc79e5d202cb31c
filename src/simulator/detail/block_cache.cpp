#include "simulator/detail/block_cache.h"

#include <fmt/format.h>

#include "store/kv_caches.h"

namespace claudefs::simulator {
namespace {

BlockCaches* current_block_caches = nullptr;

class BlockCachedKv final : public store::KvWrapper {
 public:
  using LastUses = std::map<std::string, u64, std::less<>>;  // periods, by key
  BlockCachedKv(std::unique_ptr<Kv> rows, BlockCaches& caches, std::shared_ptr<LastUses> uses, bool of_worker)
      : KvWrapper(std::move(rows)), caches_(caches), uses_(std::move(uses)), of_worker_(of_worker) {}

  std::unique_ptr<Kv> add_partition(runtime::Env& env) override {
    return std::make_unique<BlockCachedKv>(below().add_partition(env), caches_, uses_, false);
  }
  std::unique_ptr<Kv> snapshot() override {
    return std::make_unique<BlockCachedKv>(below().snapshot(), caches_, uses_, true);
  }
  void set_cached_only(bool only) override { cached_only_ = only; }
  Result<std::optional<std::string>> get(std::string_view key) const override {
    if (!load(key, key, cached_only_)) return fail(store::kColdRead);
    return below().get(key);
  }
  Result<void> write(const store::KvBatch& batch) override {
    for (const store::KvBatch::Op& op : batch.ops()) touch(op.key);
    return below().write(batch);
  }
  std::unique_ptr<store::KvIterator> iterate() const override { return std::make_unique<Iterator>(*this); }

 private:
  class Iterator final : public store::KvIterator {
   public:
    explicit Iterator(const BlockCachedKv& kv)
        : kv_(kv), rows_(kv.below().iterate()), cached_only_(kv.cached_only_) {}
    void seek(std::string_view key, std::string_view end) override {
      first_ = key;
      end_ = end;
      rows_->seek(key, end);
      // A key that was removed is still in the block where a seek finds its place.
      if (kv_.is_cached(key)) kv_.touch(block());
      load();
      if (is_loaded_) kv_.touch(key);
    }
    void next() override {
      rows_->next();
      load();
    }
    bool valid() const override { return is_loaded_ && rows_->valid(); }
    std::string_view key() const override { return rows_->key(); }
    std::string_view value() const override { return rows_->value(); }
    Result<void> status() const override { return is_loaded_ ? Result<void>() : fail(store::kColdRead); }

   private:
    // Finding the end of a range reads a block too.
    std::string_view block() const { return rows_->valid() ? rows_->key() : std::string_view(end_); }
    void load() { is_loaded_ = kv_.load(block(), first_, cached_only_); }

    const BlockCachedKv& kv_;
    const std::unique_ptr<store::KvIterator> rows_;
    const bool cached_only_;
    std::string first_, end_;
    bool is_loaded_ = false;
  };

  bool is_cached(std::string_view block) const {
    const auto use = uses_->find(block);
    return use != uses_->end() && use->second + 1 >= caches_.period;
  }
  void touch(std::string_view block) const { (*uses_)[std::string(block)] = caches_.period; }
  bool load(std::string_view block, std::string_view asked, bool cached_only) const {
    if (!is_cached(block)) {
      if (cached_only) return false;
      const std::string table = asked.starts_with("\xff\xff")
                                    ? "strips"
                                    : fmt::format("{:02x}", asked.size() > 2 ? static_cast<u8>(asked[2]) : 0);
      ++(of_worker_ ? caches_.on_workers : caches_.on_reactors)[table];
    }
    touch(block);
    return true;
  }

  BlockCaches& caches_;
  const std::shared_ptr<LastUses> uses_;
  const bool of_worker_;
  bool cached_only_ = false;
};

}  // namespace

BlockCaches::BlockCaches() { current_block_caches = this; }
BlockCaches::~BlockCaches() { current_block_caches = nullptr; }
BlockCaches* BlockCaches::current() { return current_block_caches; }

std::unique_ptr<store::Kv> BlockCaches::wrap(std::unique_ptr<store::Kv> disk) {
  return std::make_unique<BlockCachedKv>(std::move(disk), *this, std::make_shared<BlockCachedKv::LastUses>(),
                                         false);
}

}  // namespace claudefs::simulator
