// Goal: a store that cannot be read to its end never passes for one with fewer rows.
#include <gtest/gtest.h>

#include "meta/detail/keys.h"
#include "meta/detail/overlay.h"
#include "meta/tests/one_shard.h"

namespace claudefs::meta::testing {
namespace unreadable_store_test {

// Its iterators end early and its gets fail, as after a disk error.
class HalfReadKv final : public store::Kv {
 public:
  Result<std::optional<std::string>> get(std::string_view key) const override {
    if (rows_read == 0) return fail(Errc::io_error, "a block cannot be read");
    return below.get(key);
  }
  Result<void> write(const store::KvBatch& batch) override { return below.write(batch); }
  runtime::Task<Result<void>> flush() override { return below.flush(); }
  u64 disk_bytes() const override { return below.disk_bytes(); }
  std::unique_ptr<store::KvIterator> iterate() const override {
    return std::make_unique<Iterator>(below.iterate(), rows_read);
  }

  store::MemoryKv below;
  std::size_t rows_read = SIZE_MAX;  // by each iterator

 private:
  class Iterator final : public store::KvIterator {
   public:
    Iterator(std::unique_ptr<store::KvIterator> below, std::size_t rows)
        : below_(std::move(below)), left_(rows) {}
    void seek(std::string_view key, std::string_view end) override { below_->seek(key, end); }
    bool valid() const override { return left_ != 0 && below_->valid(); }
    void next() override {
      --left_;
      below_->next();
    }
    std::string_view key() const override { return below_->key(); }
    std::string_view value() const override { return below_->value(); }
    Result<void> status() const override {
      if (left_ != 0) return {};
      return fail(Errc::io_error, "a block cannot be read");
    }

   private:
    std::unique_ptr<store::KvIterator> below_;
    std::size_t left_;
  };
};

class UnreadableStore : public ::testing::Test {
 protected:
  UnreadableStore() {
    register_namespace(table);
    machine = std::move(*ShardMachine::open(kv, table, ShardId{0}, 1));
    const CommandEntry format{Format::kKind, hlc_of(runtime::WallTime{1}), {}, wire::encode(Format{})};
    machine->apply({{LogIndex{1}, Term{1}, wire::encode(format)}});
  }
  HalfReadKv kv;
  OperationTable table;
  std::unique_ptr<ShardMachine> machine;
};

TEST_F(UnreadableStore, GivesNoSnapshotThatLooksWhole) {
  const std::unique_ptr<raft::SnapshotSource> whole = std::move(*machine->snapshot());
  ASSERT_TRUE(whole->next().has_value());
  kv.rows_read = 2;
  const std::unique_ptr<raft::SnapshotSource> half = std::move(*machine->snapshot());
  EXPECT_FALSE(half->next().has_value());
}

TEST_F(UnreadableStore, EndsTheProcessBeforeAnybodyActsOnHalfAScan) {
  kv.rows_read = 0;
  const auto scan = [this] {
    machine->reader().scan("", "", [](std::string_view, std::string_view) { return true; });
  };
  EXPECT_DEATH(scan(), "a block cannot be read");
}

TEST_F(UnreadableStore, EndsTheProcessBeforeAnOutcomeOrTransactionSeemsToBeMissing) {
  kv.rows_read = 0;
  EXPECT_DEATH((void)machine->recorded({SessionId{5}, 1, 0}), "a block cannot be read");
  EXPECT_DEATH((void)machine->reader().get(txn_key(Table::prepared, TxnId{7})), "a block cannot be read");
}

}  // namespace unreadable_store_test
}  // namespace claudefs::meta::testing
