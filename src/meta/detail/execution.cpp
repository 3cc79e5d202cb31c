#include "meta/detail/execution.h"
#include "meta/detail/owner_quotas.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "base/probe.h"
#include "meta/commands.h"
#include "meta/detail/change_log.h"
#include "meta/detail/keys.h"
#include "meta/detail/restoring.h"
#include "meta/feed/log.h"
#include "meta/history/recorder.h"
#include "meta/hlc.h"
#include "meta/replica/tracker.h"

namespace claudefs::meta {

Time ApplyContext::now() const { return time_of(hlc()); }

// The state as a command sees it.
class Execution::Context final : public ApplyContext {
 public:
  Context(Execution& run, const cluster::RequestId& request, bool may_refuse)
      : run_(run), request_(request), may_refuse_(may_refuse), recorded_(run.overlay_.mark()) {}
  std::optional<std::string> get(std::string_view key) const override {
    return is_in_new_directory(key) ? run_.overlay_.get_written(key) : run_.overlay_.get(key);
  }
  void scan(std::string_view prefix, std::string_view first,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    run_.overlay_.scan(prefix, first, visit);
  }
  ShardId shard() const override { return run_.stored_.shard(); }
  u16 shard_count() const override { return run_.stored_.shard_count(); }
  void put(std::string key, std::string value) override {
    run_.head_.may_have_snapshots |= history::table_of(key) == Table::snapshot;
    run_.head_.may_have_feed |=
        history::table_of(key) == Table::feed || history::table_of(key) == Table::replica;
    run_.effect_.stores_retention |= history::table_of(key) == Table::retention;
    run_.effect_.announces_backup |= history::table_of(key) == Table::machine && key == awaited_backup_key();
    run_.overlay_.put(std::move(key), std::move(value));
  }
  void remove(std::string key) override { run_.overlay_.remove(std::move(key)); }
  Hlc hlc() const override { return run_.head_.hlc; }
  Hlc tick() override { return ++run_.head_.hlc; }
  const cluster::RequestId& request() const override { return request_; }
  void emit(ShardId to, u16 kind, Buffer body) override {
    // A snapshot takes its references first, so that no count falls to zero in between.
    if (kind == ChunkDeltas::kKind) record_changes();
    CommandEntry message{kind, hlc(), {}, std::move(body)};
    if (to == shard()) {
      run_.to_self_.push_back(std::move(message));
      return;
    }
    const u64 number = next(fmt::format("outbox.{}", to));
    if (CFS_MUTANT(meta_message_lost) && number % 9 == 0) message.body = {};
    ApplyContext::store(outbox_key(to, number), message);
    run_.effect_.emitted = true;
    run_.effect_.emitted_urgent |= kind < kFirstDataKind || is_quota_change_message(kind);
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
  void note_new_directory(InodeId directory) override { run_.new_directories_.push_back(directory); }
  void note_renamed(InodeId inode) override {
    if (run_.head_.may_have_feed) renamed_.push_back(inode);
  }
  std::vector<FeedEvent>* events() const override { return run_.head_.may_have_feed ? &events_ : nullptr; }
  void record_events(std::size_t mark) {
    if (run_.head_.may_have_feed && !run_.head_.restoring)
      replica::track_changes(*this, run_.overlay_, mark, std::move(renamed_));
    // Messages only complete what the decision of their transaction has recorded.
    if (may_refuse_) feed::append_events(*this, run_.committed_, std::move(events_));
  }

  void record_changes() {
    if (!run_.head_.may_have_snapshots || run_.head_.restoring || recording_) return;
    recording_ = true;
    changes_frozen_volume |= history::record_changes(*this, run_.overlay_, recorded_,
                                                     run_.head_.may_have_feed ? run_.committed_ : Hlc{});
    recorded_ = run_.overlay_.mark();
    recording_ = false;
  }

  QuotaNeeds needs;
  bool changes_frozen_volume = false;

 private:
  // True for an entry of one of the last directories that this batch has made. Programs fill those next.
  bool is_in_new_directory(std::string_view key) const {
    constexpr std::size_t kLookedAt = 16;
    if (Table{static_cast<u8>(key.front())} != Table::dentry) return false;
    const std::span all(run_.new_directories_);
    return std::ranges::count(all.last(std::min(all.size(), kLookedAt)), InodeId{number_in(key, 1)}) != 0;
  }

  Execution& run_;
  const cluster::RequestId& request_;
  bool may_refuse_;
  std::size_t recorded_;
  mutable std::vector<FeedEvent> events_;
  std::vector<InodeId> renamed_;
  bool recording_ = false;
};

BatchEffect Execution::run(std::span<const raft::Committed> entries) && {
  effect_.replies.reserve(entries.size());
  for (const raft::Committed& entry : entries) {
    effect_.replies.push_back(entry.command.empty() ? Buffer() : wire::encode(apply_entry(entry.command)));
    head_.applied = {entry.index, entry.term};
  }
  overlay_.put(applied_key(), wire::encode_text(head_.applied));
  overlay_.put(hlc_key(), wire::encode_text(HlcRecord{head_.hlc}));
  effect_.rows = overlay_.finish();
  effect_.head = head_;
  return std::move(effect_);
}

Outcome Execution::apply_entry(const Buffer& command) {
  const Result<CommandEntry> entry = wire::decode<CommandEntry>(command);
  if (!entry) return {entry.error().code, entry.error().text, {}};
  // Proposals that were under way at the same time may have equal stamps. Then the order of the log decides.
  head_.hlc = std::max(entry->hlc, Hlc{head_.hlc.value + 1});
  committed_ = head_.hlc;
  Outcome outcome = apply_once(*entry);
  run_to_self();
  return outcome;
}

Outcome Execution::apply_once(const CommandEntry& entry) {
  if (entry.kind == Deliver::kKind) return deliver(entry);
  if (entry.id.session == SessionId{}) return execute(entry, true);
  if (std::optional<Outcome> before = recall(entry.id)) return std::move(*before);
  Outcome outcome = execute(entry, true);
  // A request without a number (PinChunks) may be executed again, and its outcome could not be found anyway.
  if (entry.id.sequence != 0 && !is_transient(outcome.code)) remember(entry.id, outcome);
  return outcome;
}

Outcome Execution::execute(const CommandEntry& entry, bool may_refuse) {
  const OperationTable::Command* command = table_.find_command(entry.kind);
  if (command == nullptr) {
    return {Errc::unsupported, fmt::format("this node knows no command {:#x}; upgrade it", entry.kind), {}};
  }
  if (head_.restoring && !may_run_while_restoring(entry.kind))
    return {being_restored().code, being_restored().text, {}};
  const std::size_t mark = overlay_.mark();
  const std::size_t to_self = to_self_.size();
  const std::size_t new_directories = new_directories_.size();
  const bool emitted = effect_.emitted;
  Context context(*this, entry.id, may_refuse);
  Result<Buffer> result = (*command)(context, entry.body);
  if (may_run_while_restoring(entry.kind)) head_.restoring = overlay_.get(restoring_key()).has_value();
  if (result && head_.may_have_snapshots) {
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
  overlay_.undo_to(mark);
  to_self_.resize(to_self);
  new_directories_.resize(new_directories);
  effect_.emitted = emitted;
  if (lacks) return {Errc::quota_exceeded, "a quota is asked for", wire::encode(context.needs)};
  return {result.error().code, std::move(result.error().text), {}};
}

void Execution::run_to_self() {
  while (!to_self_.empty()) {
    const CommandEntry message = std::move(to_self_.front());
    to_self_.pop_front();
    const Outcome outcome = execute(message, false);
    if (outcome.code != Errc::ok)
      log::error(
          "meta", "a message of a shard to itself failed",
          {log::kv("shard", stored_.shard()), log::kv("kind", message.kind), log::kv("error", outcome.text)});
  }
}

Outcome Execution::deliver(const CommandEntry& entry) {
  if (head_.restoring) return {being_restored().code, being_restored().text, {}};
  const Result<Deliver> op = wire::decode<Deliver>(entry.body);
  if (!op) return {op.error().code, op.error().text, {}};
  const std::string key = inbound_key(op->source);
  const std::optional<std::string> stored = overlay_.get(key);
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
    head_.hlc = std::max(head_.hlc, Hlc{message.hlc.value + 1});  // an effect is later than its cause
    committed_ = message.hlc;
    CommandEntry inner{message.kind, head_.hlc, {}, message.body};
    const Outcome outcome = execute(inner, false);
    if (outcome.code != Errc::ok)
      log::error("meta", "a message of another shard failed",
                 {log::kv("shard", stored_.shard()), log::kv("from", op->source),
                  log::kv("kind", message.kind), log::kv("error", outcome.text)});
    run_to_self();
    last = op->first + i;
  }
  overlay_.put(key, wire::encode_text(NumberRecord{last}));
  return {Errc::ok, {}, wire::encode(DeliverReply{last})};
}

}  // namespace claudefs::meta
