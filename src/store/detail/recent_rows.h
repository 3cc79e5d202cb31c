// Rows written since the last batch for the store below. Commands write a few rows again and again (a shard's
// counters, the parent directory, a session's answers). Only the last version of each reaches the store.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "base/ordered_key.h"
#include "store/kv.h"

namespace claudefs::store::detail {

class RecentRows {
 public:
  // nullopt: removed.
  using Rows = KeyMap<std::optional<std::string>>;

  void apply(const KvBatch& batch);  // puts and removals only
  // Returns null if the row was not written recently.
  const std::optional<std::string>* find(std::string_view key) const;
  bool empty() const { return rows_->empty(); }
  std::size_t bytes() const { return bytes_; }
  const Rows& rows() const { return *rows_; }
  void clear();
  // While somebody looks at the rows, they must not change. Before you change them, write them out and
  // clear() them,
  bool watched() const { return rows_.use_count() > 1; }
  std::shared_ptr<const Rows> watch() const { return rows_; }
  // Or call this: those who look keep the rows, and this object goes on with a copy.
  void detach();

 private:
  std::shared_ptr<Rows> rows_ = std::make_shared<Rows>();
  std::size_t bytes_ = 0;
};

// Iterates over `below`, with the recent rows on top. Adds each removal that it steps over to `passed`.
std::unique_ptr<KvIterator> merge(std::shared_ptr<const RecentRows::Rows> recent,
                                  std::unique_ptr<KvIterator> below, u64& passed);

}  // namespace claudefs::store::detail
