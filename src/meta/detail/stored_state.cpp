#include "meta/detail/stored_state.h"

#include <algorithm>

#include "base/log.h"
#include "base/mutant.h"
#include "meta/detail/keys.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kAnsweredMost = 1024;  // 16 KiB a shard
// Keys of outcomes and directory entries are a table and two numbers. A snapshot comes from another node, so
// do not trust its keys to be long enough.
constexpr std::size_t kTwoNumbersBytes = 17;

SessionId session_in(std::string_view outcome_key) { return SessionId{number_in(outcome_key, 1)}; }
u64 sequence_in(std::string_view outcome_key) { return number_in(outcome_key, 9); }

bool is_of_transactions(Table table) {
  return table == Table::prepared || table == Table::tombstone || table == Table::lock;
}

}  // namespace

std::string shard_prefix(ShardId shard) {
  return {static_cast<char>(shard.value >> 8), static_cast<char>(shard.value & 0xff)};
}

void state_unusable(ShardId shard, const Error& error) {
  check_failed(
      fmt::format("shard {}: the metadata store cannot be used: {}; restart the node, and if this stays, "
                  "re-create it: its replicas hold the same state",
                  shard, error.to_string()));
}

StoredState::StoredState(store::Kv& kv, ShardId shard, u16 shard_count)
    : kv_(kv), shard_(shard), shard_count_(shard_count), prefix_(shard_prefix(shard)) {
  (void)change_log_.record({});  // loads its head; after an error, the first write tries again
}

std::optional<std::string> StoredState::get(std::string_view key) const {
  if (lacks(key)) return std::nullopt;
  std::string full = prefix_;
  full.append(key);
  auto value = kv_.get(full);
  if (!value) state_unusable(shard_, value.error());
  if (!*value && gaps_.note_missing(key)) find_gap(key);
  return std::move(*value);
}

void StoredState::find_gap(std::string_view key) const {
  unsigned end = NumberGaps::kBlockEnd;
  scan(key.substr(0, NumberGaps::kBlockBytes), key, [&end](std::string_view row, std::string_view) {
    end = static_cast<u8>(row[NumberGaps::kBlockBytes]);
    return false;
  });
  gaps_.add(key, end);
}

void StoredState::scan(std::string_view prefix, std::string_view first,
                       const std::function<bool(std::string_view, std::string_view)>& visit) const {
  const u8 table = prefix.empty() ? 0 : static_cast<u8>(prefix.front());
  if (!prefix.empty() && empty_.test(table)) return;
  const std::string full_prefix = prefix_ + std::string(prefix);
  const std::unique_ptr<store::KvIterator> it = kv_.iterate();
  it->seek(prefix_ + std::string(std::max(prefix, first)), store::end_of_prefix(full_prefix));
  if (!it->valid() && it->status() && prefix.size() == 1 && first <= prefix) empty_.set(table);
  for (; it->valid(); it->next()) {
    if (!visit(it->key().substr(prefix_.size()), it->value())) return;
  }
  // Nobody may act on half a scan: a row that cannot be read would look as if it were not there.
  if (const Result<void> read = it->status(); !read) state_unusable(shard_, read.error());
}

Result<void> StoredState::write(const store::KvBatch& batch) {
  for (const store::KvBatch::Op& op : batch.ops()) note(op);
  TRY(change_log_.record(batch));
  return kv_.write(batch);
}

void StoredState::note(const store::KvBatch::Op& op) {
  using Kind = store::KvBatch::Op::Kind;
  // All rows of the shard go. What else is known here only says that rows are missing, so it stays true.
  if (op.kind == Kind::remove_range) {
    written_.forget();
    return transactions_.reset();
  }
  const std::string_view key = std::string_view(op.key).substr(prefix_.size());
  written_.add(key);
  const Table table{static_cast<u8>(op.key.at(prefix_.size()))};
  const bool of_transactions = transactions_ && is_of_transactions(table);
  if (op.kind == Kind::remove) {
    if (of_transactions) transactions_->erase(std::string(key));
    return;
  }
  if (!CFS_MUTANT(meta_table_stays_empty, "meta: a table that was found empty is taken to be so for good"))
    empty_.reset(static_cast<u8>(table));
  if (of_transactions &&
      !CFS_MUTANT(meta_prepared_not_noted, "meta: what a transaction has prepared is not found"))
    transactions_->emplace(key);
  gaps_.note_row(key);
  if (key.size() != kTwoNumbersBytes) return;
  if (table == Table::dentry) new_directories_.note_entry(key);
  u64* const last = table == Table::outcome ? last_answered(session_in(key)) : nullptr;
  if (last != nullptr && (sequence_in(key) > *last ||
                          CFS_MUTANT(meta_retry_unknown_when_overtaken,
                                     "meta: a request that comes late makes those after it unknown")))
    *last = sequence_in(key);
}

bool StoredState::lacks(std::string_view key) const {
  const Table table{static_cast<u8>(key.front())};
  if (table == Table::dentry) return new_directories_.lacks(key);
  if (table == Table::outcome) return lacks_outcome(key);
  return is_of_transactions(table) ? lacks_transaction(key) : gaps_.lacks(key);
}

u64* StoredState::last_answered(SessionId session) const {
  const auto at = std::ranges::lower_bound(answered_, session, {}, &Answered::session);
  return at != answered_.end() && at->session == session ? &at->last : nullptr;
}

bool StoredState::lacks_outcome(std::string_view key) const {
  const SessionId session = session_in(key);
  const u64 sequence = sequence_in(key);
  if (const u64* last = last_answered(session)) return sequence > *last;
  // Look once for each session. Mostly there is nothing: the first request that a replica sees after its
  // start is new too.
  u64 last = std::max<u64>(sequence, 1) - 1;
  if (!CFS_MUTANT(meta_retry_unknown_after_start,
                  "meta: after a start, a request that was executed before is executed again"))
    scan(outcomes_key(session), key, [&last](std::string_view row, std::string_view) {
      last = sequence_in(row);
      return true;
    });
  if (answered_.size() == kAnsweredMost) answered_.clear();
  answered_.insert(std::ranges::lower_bound(answered_, session, {}, &Answered::session), {session, last});
  return sequence > last;
}

bool StoredState::lacks_transaction(std::string_view key) const {
  if (!transactions_) {
    std::set<std::string, std::less<>> keys;
    for (const Table table : {Table::prepared, Table::tombstone, Table::lock}) {
      const std::string prefix = key_of_table(table);
      scan(prefix, prefix, [&keys](std::string_view row, std::string_view) {
        keys.emplace(row);
        return true;
      });
    }
    transactions_ = std::move(keys);
  }
  return !transactions_->contains(key);
}

}  // namespace claudefs::meta
