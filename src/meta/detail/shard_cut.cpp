#include "meta/detail/shard_cut.h"

#include <algorithm>

#include "base/mutant.h"
#include "meta/detail/keys.h"
#include "meta/detail/machine.h"

namespace claudefs::meta {
namespace {

class RowsAtCut final : public ShardCut {
 public:
  RowsAtCut(const StoredState& stored, LogIndex index, std::optional<KeyTexts> written)
      : shard_(stored.shard()),
        prefix_(stored.prefix()),
        written_(std::move(written)),
        all_(make_snapshot_source(stored, index)),
        it_(stored.iterate()) {}

  raft::SnapshotSource& all() override { return *all_; }
  const std::optional<KeyTexts>& written() const override { return written_; }

  Result<bool> open_change_log(u64 since) override {
    const std::string key = change_log_head_key(shard_);
    it_->seek(key, key + '\0');
    TRY(it_->status());
    if (!it_->valid()) return false;
    TRY_ASSIGN(const ChangeLogHead head, wire::decode<ChangeLogHead>(as_bytes(it_->value())));
    const auto start = std::ranges::find(head.starts, since, &ChangeLogHead::Start::backup);
    if (start == head.starts.end()) return false;
    it_->seek(change_log_row_key(shard_, start->row), store::end_of_prefix(key));
    return true;
  }

  Result<std::string> next_logged_keys() override {
    std::string keys;
    for (; keys.size() < 256_KiB && it_->valid(); it_->next()) keys += it_->value();
    TRY(it_->status());
    return keys;
  }

  Result<ChangedRows> read(std::span<const std::string_view> keys) override {
    ChangedRows out;
    for (const std::string_view key : keys) {
      const std::string full = prefix_ + std::string(key);
      it_->seek(full, full + '\0');
      if (it_->valid())
        out.rows.push_back({std::string(key), std::string(it_->value())});
      else if (!CFS_MUTANT(meta_copy_forgets_removed))
        out.removed.emplace_back(key);
      TRY(it_->status());  // what cannot be read is not gone
    }
    return out;
  }

  ShardLinks links() override {
    ShardLinks out;
    add_table(out, counter_key("outbox."));
    add_table(out, key_of_table(Table::inbound));
    // Of the messages for each shard only the first one counts, and there may be many.
    const std::string end = store::end_of_prefix(prefix_ + key_of_table(Table::outbox));
    for (u32 to = 0; to <= 0xffff; ++to) {
      it_->seek(prefix_ + outbox_key(ShardId{static_cast<u16>(to)}), end);
      if (!it_->valid()) break;
      const std::string_view key = it_->key().substr(prefix_.size());
      to = static_cast<u32>(number_in(key, 1, 2));
      out.add({std::string(key), {}});
    }
    check();
    return out;
  }

 private:
  void add_table(ShardLinks& out, const std::string& prefix) {
    const std::string full = prefix_ + prefix;
    for (it_->seek(full, store::end_of_prefix(full)); it_->valid(); it_->next())
      out.add({std::string(it_->key().substr(prefix_.size())), std::string(it_->value())});
    check();
  }
  void check() const {
    if (const Result<void> read = it_->status(); !read) state_unusable(shard_, read.error());
  }

  const ShardId shard_;
  const std::string prefix_;
  const std::optional<KeyTexts> written_;
  const std::unique_ptr<raft::SnapshotSource> all_;
  const std::unique_ptr<store::KvIterator> it_;
};

}  // namespace

std::unique_ptr<ShardCut> make_shard_cut(const StoredState& stored, LogIndex index,
                                         std::optional<KeyTexts> written) {
  return std::make_unique<RowsAtCut>(stored, index, std::move(written));
}

}  // namespace claudefs::meta
