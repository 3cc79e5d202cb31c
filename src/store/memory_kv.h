// A Kv in memory, for the simulator and for tests of state machines. It can undo the batches since the last
// flush, so that it can simulate a crash.
#pragma once

#include "base/ordered_key.h"
#include "store/kv.h"

namespace claudefs::store {

class MemoryKv final : public Kv {
 public:
  // The rows in order, in pages that are never empty. Iterators and snapshots share them, and a write copies
  // only the list and the pages that it changes.
  using Page = KeyMap<std::string>;
  using Pages = std::vector<std::shared_ptr<Page>>;

  Result<std::optional<std::string>> get(std::string_view key) const override;
  Result<void> write(const KvBatch& batch) override;
  std::unique_ptr<KvIterator> iterate() const override;
  runtime::Task<Result<void>> flush() override;
  u64 disk_bytes() const override { return 0; }
  // Only for reactors that share a thread, as in the simulator.
  std::unique_ptr<Kv> add_partition(runtime::Env& env) override;
  std::unique_ptr<Kv> snapshot() override;

  // Keeps what is left after a power loss: the last flush, and a random number of the batches after it, as a
  // prefix. What is left counts as durable.
  void crash(runtime::Random& random);
  // Batches written since the last flush.
  std::size_t unflushed() const { return undo_.size(); }

 private:
  // The previous values of the rows that a batch changed, in order.
  using Undo = std::vector<std::pair<std::string, std::optional<std::string>>>;

  // These return the previous value.
  std::optional<std::string> put(std::string_view key, std::string value);
  std::optional<std::string> remove(std::string_view key);
  Page& own(std::size_t page);

  std::shared_ptr<Pages> now_ = std::make_shared<Pages>();
  std::vector<Undo> undo_;
};

}  // namespace claudefs::store
