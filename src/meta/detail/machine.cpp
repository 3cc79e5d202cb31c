#include "meta/detail/machine.h"

#include <algorithm>

#include "base/mutant.h"
#include "base/probe.h"
#include "meta/detail/restoring.h"
#include "meta/detail/shard_cut.h"

namespace claudefs::meta {

bool Machine::try_cached(const std::function<void()>& reads) {
  kv_.set_cached_only(workers_ != nullptr);
  bool is_cached = true;
  try {
    reads();
  } catch (const ColdRead&) {
    is_cached = false;
  }
  kv_.set_cached_only(false);
  return is_cached;
}

// Without a snapshot, as on a full disk, it does nothing, and the reactor reads by itself.
runtime::Task<void> Machine::on_worker(std::function<void(const StoredState&)> work) {
  if (workers_ == nullptr) co_return;
  std::shared_ptr<store::Kv> rows = kv_.snapshot();
  if (rows == nullptr) co_return;
  std::function<void()> job = [rows = std::move(rows), work = std::move(work), shard = stored_.shard(),
                               count = stored_.shard_count()] { work(StoredState(*rows, shard, count)); };
  co_await workers_->run(std::move(job));
}

runtime::Task<void> Machine::warm(Reads reads) {
  CFS_PROBE(meta_cold_read, "a worker reads the cold rows of a request");
  const std::shared_ptr<char> reader = readers_;
  co_await on_worker(std::move(reads));
}

runtime::Task<void> Machine::prepare(const std::vector<raft::Committed>& entries) {
  prepared_.reset();
  if (try_cached([&] { prepared_ = Execution(table_, stored_, head_).run(entries); })) co_return;
  CFS_PROBE(meta_cold_batch, "a worker executes entries that read cold rows");
  if (!workers_table_) workers_table_ = std::make_shared<const OperationTable>(table_);
  const auto effect = std::make_shared<std::optional<BatchEffect>>();
  auto work = [table = workers_table_, head = head_, entries, effect](const StoredState& state) {
    *effect = Execution(*table, state, head).run(entries);
  };
  preparing_ = true;
  co_await on_worker(std::move(work));
  preparing_ = false;
  prepared_ = std::move(*effect);
}

std::vector<Buffer> Machine::apply(const std::vector<raft::Committed>& entries) {
  std::vector<Buffer> replies = cut_ ? apply_around_cut(entries) : apply_all(entries);
  if (const std::optional<CutOrder> order = std::exchange(announced_, std::nullopt))
    if (!CFS_MUTANT(backup_followers_do_not_cut) && cut_at(*order, nullptr)) spare_.number = order->number;
  return replies;
}

void Machine::take_spare_cut(Cut take) {
  CFS_CHECK(spare_.number != 0);
  if (std::unique_ptr<ShardCut> rows = std::exchange(spare_, {}).rows)
    take(std::move(rows));
  else
    cut_->second = std::move(take);
}

void Machine::drop_spare_cut() {
  if (cut_ && !cut_->second) cut_.reset();
  spare_ = {};
}

bool Machine::cut_at(const CutOrder& order, Cut take) {
  if (head_.hlc >= order.at) return false;
  drop_spare_cut();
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
  if (take) {
    WrittenKeys& written = stored_.written();
    std::unique_ptr<ShardCut> cut = make_shard_cut(stored_, head_.applied.index, written.since(order.since));
    written.begin(order.number, order.since);
    take(std::move(cut));
  } else {
    spare_.rows = make_shard_cut(stored_, head_.applied.index, std::nullopt);
  }
  std::ranges::move(apply_all(entries.subspan(before)), std::back_inserter(replies));
  return replies;
}

std::vector<Buffer> Machine::apply_all(Entries entries) {
  if (entries.empty()) return {};
  CFS_CHECK(!preparing_);
  std::optional<BatchEffect> effect = std::exchange(prepared_, std::nullopt);
  // A cut may have split the batch that was prepared.
  if (!effect || effect->head.applied.index != entries.back().index)
    effect = Execution(table_, stored_, head_).run(entries);
  if (effect->stores_retention && retention_listener_) retention_listener_();
  if (const Result<void> written = stored_.write(effect->rows); !written)
    state_unusable(stored_.shard(), written.error());
  const bool was_restoring = std::exchange(head_, effect->head).restoring;
  if (head_.restoring != was_restoring && restore_listener_) restore_listener_();
  if (const auto backup = effect->announces_backup ? awaited_backup(stored_) : std::nullopt)
    announced_ = CutOrder{backup->at, backup->backup, backup->base};
  if (effect->emitted && outbox_listener_) outbox_listener_(effect->emitted_urgent);
  return std::move(effect->replies);
}

Result<Buffer> Machine::query(u16 kind, const Buffer& body) {
  const OperationTable::Query* query = table_.find_query(kind);
  if (query == nullptr)
    return fail(Errc::unsupported, fmt::format("this node knows no query {:#x}; upgrade it", kind));
  if (head_.restoring && !may_run_while_restoring(kind)) return fail(being_restored());
  return (*query)(stored_, body);
}

void Machine::on_leadership(bool leader, Term term) {
  if (!leader) stored_.written().forget();  // only leaders copy
  if (leadership_listener_) leadership_listener_(leader, term);
}

}  // namespace claudefs::meta
