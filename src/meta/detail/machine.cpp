#include "meta/detail/machine.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/commands.h"
#include "meta/detail/keys.h"
#include "meta/detail/restoring.h"
#include "meta/detail/shard_cut.h"
#include "meta/feed/log.h"
#include "meta/history/recorder.h"
#include "meta/hlc.h"
#include "meta/replica/tracker.h"

namespace claudefs::meta {

Time ApplyContext::now() const { return time_of(hlc()); }

// The state as a command sees it.
class Machine::Context final : public ApplyContext {
 public:
  Context(Machine& machine, Batch& batch, const cluster::RequestId& request, bool may_refuse)
      : machine_(machine),
        batch_(batch),
        request_(request),
        may_refuse_(may_refuse),
        recorded_(batch.overlay.mark()) {}
  std::optional<std::string> get(std::string_view key) const override {
    return is_in_new_directory(key) ? batch_.overlay.get_written(key) : batch_.overlay.get(key);
  }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    batch_.overlay.scan(prefix, first, visit);
  }
  ShardId shard() const override { return machine_.stored_.shard(); }
  u16 shard_count() const override { return machine_.stored_.shard_count(); }
  void put(std::string key, std::string value) override {
    machine_.may_have_snapshots_ |= history::table_of(key) == Table::snapshot;
    machine_.may_have_feed_ |=
        history::table_of(key) == Table::feed || history::table_of(key) == Table::replica;
    if (history::table_of(key) == Table::retention && machine_.retention_listener_)
      machine_.retention_listener_();
    batch_.overlay.put(std::move(key), std::move(value));
  }
  void remove(std::string key) override { batch_.overlay.remove(std::move(key)); }
  Hlc hlc() const override { return machine_.hlc_; }
  Hlc tick() override { return ++machine_.hlc_; }
  const cluster::RequestId& request() const override { return request_; }
  void emit(ShardId to, u16 kind, Buffer body) override {
    // A snapshot takes its references first, so that no count falls to zero in between.
    if (kind == ChunkDeltas::kKind) record_changes();
    CommandEntry message{kind, hlc(), {}, std::move(body)};
    if (to == shard()) {
      batch_.to_self.push_back(std::move(message));
      return;
    }
    const u64 number = next(fmt::format("outbox.{}", to));
    if (CFS_MUTANT(meta_message_lost) && number % 9 == 0) message.body = {};
    ApplyContext::store(outbox_key(to, number), message);
    batch_.emitted = true;
    batch_.emitted_urgent |= kind < kFirstDataKind;
  }
  bool lacks(const QuotaSubject& subject, const QuotaUse& need) override {
    if (may_refuse_) needs.needs.push_back({subject, need});
    return may_refuse_;
  }
  u64 next(std::string_view counter) override {
    const std::string key = counter_key(counter);
    NumberRecord record = load<NumberRecord>(key).value_or(NumberRecord{});
    ++record.value;
    ApplyContext::store(key, record);
    return record.value;
  }
  void note_new_directory(InodeId directory) override { batch_.new_directories.push_back(directory); }
  void note_renamed(InodeId inode) override {
    if (machine_.may_have_feed_) renamed_.push_back(inode);
  }
  std::vector<FeedEvent>* events() const override { return machine_.may_have_feed_ ? &events_ : nullptr; }
  void record_events(std::size_t mark) {
    if (machine_.may_have_feed_ && !machine_.restoring_)
      replica::track_changes(*this, batch_.overlay, mark, std::move(renamed_));
    // Messages only complete what the decision of their transaction has recorded.
    if (may_refuse_) feed::append_events(*this, batch_.committed, std::move(events_));
  }

  void record_changes() {
    if (!machine_.may_have_snapshots_ || machine_.restoring_ || recording_) return;
    recording_ = true;
    changes_frozen_volume |= history::record_changes(*this, batch_.overlay, recorded_,
                                                     machine_.may_have_feed_ ? batch_.committed : Hlc{});
    recorded_ = batch_.overlay.mark();
    recording_ = false;
  }

  QuotaNeeds needs;
  bool changes_frozen_volume = false;

 private:
  // True for an entry of one of the last directories that this batch has made. Programs fill those next.
  bool is_in_new_directory(std::string_view key) const {
    constexpr std::size_t kLookedAt = 16;
    if (Table{static_cast<u8>(key.front())} != Table::dentry) return false;
    const std::span all(batch_.new_directories);
    return std::ranges::count(all.last(std::min(all.size(), kLookedAt)), InodeId{number_in(key, 1)}) != 0;
  }

  Machine& machine_;
  Batch& batch_;
  const cluster::RequestId& request_;
  bool may_refuse_;
  std::size_t recorded_;
  mutable std::vector<FeedEvent> events_;
  std::vector<InodeId> renamed_;
  bool recording_ = false;
};

std::vector<Buffer> Machine::apply(const std::vector<raft::Committed>& entries) {
  return cut_ ? apply_around_cut(entries) : apply_all(entries);
}

bool Machine::cut_at(const CutOrder& order, Cut take) {
  if (hlc_ >= order.at) return false;
  cut_.emplace(order, std::move(take));
  return true;
}

// A message of another shard may be later than the command that brings it.
bool Machine::is_after_cut(const Buffer& command) const {
  const Result<CommandEntry> entry = wire::decode<CommandEntry>(command);
  if (!entry) return false;
  if (entry->hlc > cut_->first.at) return true;
  if (entry->kind != Deliver::kKind) return false;
  const Result<Deliver> brought = wire::decode<Deliver>(entry->body);
  return brought && std::ranges::any_of(brought->messages, [this](const CommandEntry& message) {
           return message.hlc > cut_->first.at;
         });
}

std::vector<Buffer> Machine::apply_around_cut(Entries entries) {
  const auto first_after = std::ranges::find_if(
      entries, [this](const raft::Committed& entry) { return is_after_cut(entry.command); });
  const auto before = static_cast<std::size_t>(first_after - entries.begin());
  std::vector<Buffer> replies = apply_all(entries.first(before));
  if (before == entries.size()) return replies;
  const auto [order, take] = *std::exchange(cut_, std::nullopt);
  WrittenKeys& written = stored_.written();
  std::unique_ptr<ShardCut> cut = make_shard_cut(stored_, applied_.index, written.since(order.since));
  written.begin(order.number, order.since);
  take(std::move(cut));
  std::ranges::move(apply_all(entries.subspan(before)), std::back_inserter(replies));
  return replies;
}

std::vector<Buffer> Machine::apply_all(Entries entries) {
  if (entries.empty()) return {};
  Batch batch(stored_);
  std::vector<Buffer> replies;
  replies.reserve(entries.size());
  for (const raft::Committed& entry : entries) {
    replies.push_back(entry.command.empty() ? Buffer() : wire::encode(apply_entry(batch, entry.command)));
    applied_ = {entry.index, entry.term};
  }
  batch.overlay.put(applied_key(), wire::encode_text(applied_));
  batch.overlay.put(hlc_key(), wire::encode_text(HlcRecord{hlc_}));
  write(batch.overlay.finish());
  if (batch.emitted && outbox_listener_) outbox_listener_(batch.emitted_urgent);
  return replies;
}

Outcome Machine::apply_entry(Batch& batch, const Buffer& command) {
  const Result<CommandEntry> entry = wire::decode<CommandEntry>(command);
  if (!entry) return {entry.error().code, entry.error().text, {}};
  // Proposals that were under way at the same time may have equal stamps. Then the order of the log decides.
  hlc_ = std::max(entry->hlc, Hlc{hlc_.value + 1});
  batch.committed = hlc_;
  Outcome outcome = apply_once(batch, *entry);
  run_to_self(batch);
  return outcome;
}

Outcome Machine::apply_once(Batch& batch, const CommandEntry& entry) {
  if (entry.kind == Deliver::kKind) return deliver(batch, entry);
  if (entry.id.session == SessionId{}) return execute(batch, entry, true);
  if (std::optional<Outcome> before = recall(batch, entry.id)) return std::move(*before);
  Outcome outcome = execute(batch, entry, true);
  // A request without a number (PinChunks) may be executed again, and its outcome could not be found anyway.
  if (entry.id.sequence != 0 && !is_transient(outcome.code)) remember(batch, entry.id, outcome);
  return outcome;
}

Outcome Machine::execute(Batch& batch, const CommandEntry& entry, bool may_refuse) {
  const OperationTable::Command* command = table_.find_command(entry.kind);
  if (command == nullptr) {
    return {Errc::unsupported, fmt::format("this node knows no command {:#x}; upgrade it", entry.kind), {}};
  }
  if (restoring_ && !may_run_while_restoring(entry.kind))
    return {being_restored().code, being_restored().text, {}};
  const std::size_t mark = batch.overlay.mark();
  const std::size_t to_self = batch.to_self.size();
  const std::size_t new_directories = batch.new_directories.size();
  const bool emitted = batch.emitted;
  Context context(*this, batch, entry.id, may_refuse);
  Result<Buffer> result = (*command)(context, entry.body);
  if (may_run_while_restoring(entry.kind)) restoring_ = batch.overlay.get(restoring_key()).has_value();
  if (result && may_have_snapshots_) {
    context.record_changes();
    context.record_events(mark);
    // A decision changes other shards. A Prepare that waited here would hold up their cuts.
    const bool frozen = entry.kind == Decide::kKind
                            ? history::is_frozen_for(context, entry.id.session)
                            : context.changes_frozen_volume && entry.kind != Prepare::kKind;
    if (frozen && may_refuse && !CFS_MUTANT(snapshot_without_freeze))
      result = fail(Errc::busy, "a snapshot is being taken");
  }
  const bool lacks = result && !context.needs.needs.empty();
  if (result && !lacks) return {Errc::ok, {}, std::move(*result)};
  batch.overlay.undo_to(mark);
  batch.to_self.resize(to_self);
  batch.new_directories.resize(new_directories);
  batch.emitted = emitted;
  if (lacks) return {Errc::quota_exceeded, "a quota is asked for", wire::encode(context.needs)};
  return {result.error().code, std::move(result.error().text), {}};
}

void Machine::run_to_self(Batch& batch) {
  while (!batch.to_self.empty()) {
    const CommandEntry message = std::move(batch.to_self.front());
    batch.to_self.pop_front();
    const Outcome outcome = execute(batch, message, false);
    if (outcome.code != Errc::ok)
      log::error(
          "meta", "a message of a shard to itself failed",
          {log::kv("shard", stored_.shard()), log::kv("kind", message.kind), log::kv("error", outcome.text)});
  }
}

Outcome Machine::deliver(Batch& batch, const CommandEntry& entry) {
  if (restoring_) return {being_restored().code, being_restored().text, {}};
  const Result<Deliver> op = wire::decode<Deliver>(entry.body);
  if (!op) return {op.error().code, op.error().text, {}};
  const std::string key = inbound_key(op->source);
  const std::optional<std::string> stored = batch.overlay.get(key);
  u64 last = 0;
  if (stored) {
    const Result<NumberRecord> record = wire::decode<NumberRecord>(as_bytes(*stored));
    if (!record) state_unusable(stored_.shard(), record.error());
    last = record->value;
  }
  if (op->first > last + 1)
    return {Errc::invalid_argument,
            fmt::format("message {} of shard {} came before {}", op->first, op->source, last + 1),
            {}};
  for (std::size_t i = 0; i < op->messages.size(); ++i) {
    if (op->first + i <= last && !CFS_MUTANT(meta_outbox_delivered_twice)) {
      CFS_PROBE(meta_outbox_delivered_again, "a message that was delivered before is ignored");
      continue;
    }
    const CommandEntry& message = op->messages[i];
    hlc_ = std::max(hlc_, Hlc{message.hlc.value + 1});  // an effect is later than its cause
    batch.committed = message.hlc;
    CommandEntry inner{message.kind, hlc_, {}, message.body};
    const Outcome outcome = execute(batch, inner, false);
    if (outcome.code != Errc::ok)
      log::error("meta", "a message of another shard failed",
                 {log::kv("shard", stored_.shard()), log::kv("from", op->source),
                  log::kv("kind", message.kind), log::kv("error", outcome.text)});
    run_to_self(batch);
    last = op->first + i;
  }
  batch.overlay.put(key, wire::encode_text(NumberRecord{last}));
  return {Errc::ok, {}, wire::encode(DeliverReply{last})};
}

void Machine::write(const store::KvBatch& batch) {
  if (Result<void> done = stored_.write(batch); !done) state_unusable(stored_.shard(), done.error());
}

Result<Buffer> Machine::query(u16 kind, const Buffer& body) {
  const OperationTable::Query* query = table_.find_query(kind);
  if (query == nullptr)
    return fail(Errc::unsupported, fmt::format("this node knows no query {:#x}; upgrade it", kind));
  if (restoring_ && !may_run_while_restoring(kind)) return fail(being_restored());
  return (*query)(stored_, body);
}

void Machine::on_leadership(bool leader, Term term) {
  if (!leader) stored_.written().forget();  // only leaders copy
  if (leadership_listener_) leadership_listener_(leader, term);
}

}  // namespace claudefs::meta
