// The replicated state machine of one shard. Its answers and its state depend on the log entries alone.
#pragma once

#include <span>

#include "meta/commands.h"
#include "meta/detail/execution.h"
#include "meta/detail/unknown.h"
#include "meta/shard_cut.h"

namespace claudefs::meta {

class Machine final : public ShardMachine {
 public:
  Machine(store::Kv& kv, const OperationTable& table, ShardId shard, u16 shard_count)
      : kv_(kv), table_(table), stored_(kv, shard, shard_count) {}
  Result<void> load();

  void use_workers(runtime::Offload& workers) override { workers_ = &workers; }
  bool try_cached(const std::function<void()>& reads) override;
  runtime::Task<void> warm(Reads reads) override;
  runtime::Task<void> prepare(const std::vector<raft::Committed>& entries) override;
  std::vector<Buffer> apply(const std::vector<raft::Committed>& entries) override;
  std::optional<raft::UnknownEntry> first_unknown(
      const std::vector<raft::Committed>& entries) const override {
    return first_unknown_entry(table_, entries);
  }
  LogIndex applied() const override { return head_.applied.index; }
  Term applied_term() const override { return head_.applied.term; }
  LogIndex durable() const override { return durable_; }
  Result<std::unique_ptr<raft::SnapshotSource>> snapshot() override;
  Result<void> begin_install() override;
  Result<void> install(const Buffer& piece) override;
  runtime::Task<Result<void>> finish_install(LogIndex index, Term term) override;
  void on_leadership(bool leader, Term term) override;

  Result<Buffer> query(u16 kind, const Buffer& body) override;
  std::optional<Outcome> recorded(const cluster::RequestId& id) const override {
    return recorded_outcome(stored_, id);
  }
  Hlc last_hlc() const override { return head_.hlc; }
  bool may_have_feed() const override { return head_.may_have_feed; }
  void set_leadership_listener(std::function<void(bool, Term)> listener) override {
    leadership_listener_ = std::move(listener);
  }
  void set_retention_listener(std::function<void()> listener) override {
    retention_listener_ = std::move(listener);
  }
  bool is_restoring() const override { return head_.restoring; }
  void set_restore_listener(std::function<void()> listener) override {
    restore_listener_ = std::move(listener);
  }
  void set_outbox_listener(std::function<void(bool)> listener) override {
    outbox_listener_ = std::move(listener);
  }
  void set_extent_listener(std::function<void(InodeId)> listener) override {
    stored_.set_extent_listener(std::move(listener));
  }
  const ReadContext& reader() const override { return stored_; }
  void note_durable(LogIndex index) override { durable_ = std::max(durable_, index); }
  bool cut_at(const CutOrder& order, Cut take) override;
  u64 spare_cut() const override { return spare_.number; }
  void take_spare_cut(Cut take) override;
  void drop_spare_cut() override;

 private:
  using Entries = std::span<const raft::Committed>;
  runtime::Task<void> on_worker(std::function<void(const StoredState&)> work);
  std::vector<Buffer> apply_all(Entries entries);
  std::vector<Buffer> apply_around_cut(Entries entries);
  bool is_after_cut(const Buffer& command) const;
  Result<void> drop_state();

  store::Kv& kv_;
  const OperationTable& table_;
  StoredState stored_;
  ShardHead head_;
  LogIndex durable_{};
  runtime::Offload* workers_ = nullptr;
  std::shared_ptr<const OperationTable> workers_table_;  // a copy, because a worker may outlive the node
  const std::shared_ptr<char> readers_ = std::make_shared<char>();  // each warm() holds a copy
  bool preparing_ = false;
  std::optional<BatchEffect> prepared_;          // of the entries that follow `head_`
  std::optional<std::pair<CutOrder, Cut>> cut_;  // without a function, it becomes the spare cut
  struct {
    u64 number = 0;
    std::unique_ptr<ShardCut> rows;  // from its moment on
  } spare_;
  std::optional<CutOrder> announced_;  // by the batch that is being applied
  std::function<void(bool, Term)> leadership_listener_;
  std::function<void(bool)> outbox_listener_;
  std::function<void()> restore_listener_;
  std::function<void()> retention_listener_;
};

// Pieces of a snapshot: docs/formats/metadata.md.
std::unique_ptr<raft::SnapshotSource> make_snapshot_source(const StoredState& stored, LogIndex index);
Result<store::KvBatch> decode_snapshot_piece(ShardId shard, const Buffer& piece);

}  // namespace claudefs::meta
