// The partitions of a store: docs/architecture/reactors.md, "The metadata store".
#include "store/detail/uncached_view.h"
#include "store/kv_uncached.h"

namespace claudefs::store {
namespace {

class PartitionedKv final : public KvWrapper, public LayeredKv {
 public:
  PartitionedKv(std::unique_ptr<Kv> store, RowCacheOptions rows, GapCacheOptions gaps,
                detail::DiskFull disk_full)
      : KvWrapper(with_row_cache(with_gap_cache(std::move(store), gaps), rows)),
        rows_(std::move(rows)),
        gaps_(gaps),
        disk_full_(std::move(disk_full)) {}

  runtime::Task<Result<void>> flush() override {
    Result<void> flushed = co_await below().flush().result();
    if (flushed || flushed.error().code == Errc::no_space) *disk_full_ = !flushed;
    co_return flushed;
  }

  std::unique_ptr<Kv> add_partition(runtime::Env& env) override {
    std::unique_ptr<Kv> uncached = below().add_partition(env);
    return uncached ? std::make_unique<PartitionedKv>(std::move(uncached), rows_, gaps_, disk_full_)
                    : nullptr;
  }
  std::unique_ptr<Kv> add_uncached(runtime::Env& env) override {
    std::unique_ptr<Kv> store = below().add_partition(env);
    return store ? detail::make_uncached_view(std::move(store), disk_full_, rows_.reserved) : nullptr;
  }

 private:
  const RowCacheOptions rows_;
  const GapCacheOptions gaps_;
  const detail::DiskFull disk_full_;
};

}  // namespace

std::unique_ptr<Kv> with_caches(std::unique_ptr<Kv> store, RowCacheOptions rows, GapCacheOptions gaps) {
  return std::make_unique<PartitionedKv>(std::move(store), std::move(rows), gaps,
                                         std::make_shared<std::atomic<bool>>(false));
}

}  // namespace claudefs::store
