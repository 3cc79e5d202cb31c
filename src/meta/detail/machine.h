// The replicated state machine of one shard. Its answers and its state depend on the log entries alone.
#pragma once

#include <deque>
#include <span>

#include "meta/commands.h"
#include "meta/detail/overlay.h"
#include "meta/detail/records.h"
#include "meta/detail/unknown.h"
#include "meta/shard_cut.h"

namespace claudefs::meta {

class Machine final : public ShardMachine {
 public:
  Machine(store::Kv& kv, const OperationTable& table, ShardId shard, u16 shard_count)
      : kv_(kv), table_(table), stored_(kv, shard, shard_count) {}
  Result<void> load();

  std::vector<Buffer> apply(const std::vector<raft::Committed>& entries) override;
  std::optional<raft::UnknownEntry> first_unknown(
      const std::vector<raft::Committed>& entries) const override {
    return first_unknown_entry(table_, entries);
  }
  LogIndex applied() const override { return applied_.index; }
  Term applied_term() const override { return applied_.term; }
  LogIndex durable() const override { return durable_; }
  Result<std::unique_ptr<raft::SnapshotSource>> snapshot() override;
  Result<void> begin_install() override;
  Result<void> install(const Buffer& piece) override;
  runtime::Task<Result<void>> finish_install(LogIndex index, Term term) override;
  void on_leadership(bool leader, Term term) override;

  Result<Buffer> query(u16 kind, const Buffer& body) override;
  std::optional<Outcome> recorded(const cluster::RequestId& id) const override;
  Hlc last_hlc() const override { return hlc_; }
  bool may_have_feed() const override { return may_have_feed_; }
  void set_leadership_listener(std::function<void(bool, Term)> listener) override {
    leadership_listener_ = std::move(listener);
  }
  void set_retention_listener(std::function<void()> listener) override {
    retention_listener_ = std::move(listener);
  }
  void set_outbox_listener(std::function<void(bool)> listener) override {
    outbox_listener_ = std::move(listener);
  }
  const ReadContext& reader() const override { return stored_; }
  void note_durable(LogIndex index) override { durable_ = std::max(durable_, index); }
  bool cut_at(const CutOrder& order, Cut take) override;

 private:
  // One apply() call.
  struct Batch {
    explicit Batch(const StoredState& stored) : overlay(stored) {}
    Overlay overlay;
    std::deque<CommandEntry> to_self;  // messages that commands of this batch send to this same shard
    std::vector<InodeId> new_directories;
    Hlc committed{};  // of the running command; for a message, of the command that sent it
    bool emitted = false;
    bool emitted_urgent = false;
  };
  class Context;

  using Entries = std::span<const raft::Committed>;
  std::vector<Buffer> apply_all(Entries entries);
  std::vector<Buffer> apply_around_cut(Entries entries);
  bool is_after_cut(const Buffer& command) const;
  Outcome apply_entry(Batch& batch, const Buffer& command);
  Outcome apply_once(Batch& batch, const CommandEntry& entry);
  // `may_refuse`: the sender can be told that a quota does not allow the command.
  Outcome execute(Batch& batch, const CommandEntry& entry, bool may_refuse);
  Outcome deliver(Batch& batch, const CommandEntry& entry);
  void run_to_self(Batch& batch);
  std::optional<Outcome> recall(const Batch& batch, const cluster::RequestId& id) const;
  void remember(Batch& batch, const cluster::RequestId& id, const Outcome& outcome);
  void write(const store::KvBatch& batch);
  Result<void> drop_state();

  store::Kv& kv_;
  const OperationTable& table_;
  StoredState stored_;
  AppliedRecord applied_;
  LogIndex durable_{};
  Hlc hlc_{};
  bool restoring_ = false;           // see meta/restore.h
  bool may_have_snapshots_ = false;  // if not, commands skip the copy-on-write
  bool may_have_feed_ = false;
  std::optional<std::pair<CutOrder, Cut>> cut_;
  std::function<void(bool, Term)> leadership_listener_;
  std::function<void(bool)> outbox_listener_;
  std::function<void()> retention_listener_;
};

// Pieces of a snapshot: docs/formats/metadata.md.
std::unique_ptr<raft::SnapshotSource> make_snapshot_source(const StoredState& stored, LogIndex index);
Result<store::KvBatch> decode_snapshot_piece(ShardId shard, const Buffer& piece);

// Errors that say "not now": the same request may be executed later, so its outcome is not recorded.
inline bool is_transient(Errc code) {
  return code == Errc::busy || code == Errc::conflict || code == Errc::cross_device ||
         code == Errc::quota_exceeded;
}

}  // namespace claudefs::meta
