// The partitions of a store: docs/architecture/reactors.md, "The metadata store".
#include "store/kv_uncached.h"

namespace claudefs::store {
namespace {

class PartitionedKv final : public KvWrapper, public LayeredKv {
 public:
  PartitionedKv(std::unique_ptr<Kv> store, RowCacheOptions rows, GapCacheOptions gaps)
      : KvWrapper(with_row_cache(with_gap_cache(std::move(store), gaps), rows)),
        rows_(std::move(rows)),
        gaps_(gaps) {}

  std::unique_ptr<Kv> add_partition(runtime::Env& env) override {
    std::unique_ptr<Kv> uncached = below().add_partition(env);
    return uncached ? with_caches(std::move(uncached), rows_, gaps_) : nullptr;
  }
  std::unique_ptr<Kv> add_uncached(runtime::Env& env) override { return below().add_partition(env); }

 private:
  const RowCacheOptions rows_;
  const GapCacheOptions gaps_;
};

}  // namespace

std::unique_ptr<Kv> with_caches(std::unique_ptr<Kv> store, RowCacheOptions rows, GapCacheOptions gaps) {
  return std::make_unique<PartitionedKv>(std::move(store), std::move(rows), gaps);
}

}  // namespace claudefs::store
