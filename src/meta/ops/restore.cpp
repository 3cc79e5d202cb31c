#include "meta/restore.h"

#include <algorithm>

#include "meta/detail/change_log.h"
#include "meta/detail/credentials.h"
#include "meta/detail/keys.h"
#include "meta/detail/records.h"
#include "meta/detail/restoring.h"
#include "meta/level.h"
#include "meta/nodes.h"
#include "meta/operation_table.h"
#include "meta/ops/propose_if_known.h"
#include "meta/outbox_status.h"
#include "meta/restored_rows.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kRemovedAtOnce = 10'000;

const std::string kCopiesRow = Key(Table::machine).text("C").take();
const std::string kClaimedRow = Key(Table::machine).text("N").take();
const std::string kRestoredAtRow = Key(Table::machine).text("E").take();
const std::string kKeepRow = Key(Table::machine).text("K").take();

// The replica's own rows, which nodes the new cluster has, and which copies there are now.
bool stays(std::string_view key) {
  return key == applied_key() || key == hlc_key() || key == nodes_key() || key == restoring_key() ||
         key == kCopiesRow || key == log_changes_key() || key == awaited_backup_key();
}

bool has_files(const ReadContext& context) {
  bool found = false;
  const std::string names = key_of_table(Table::dentry);
  context.scan(names, names, [&found](std::string_view, std::string_view) {
    found = true;
    return false;
  });
  if (found) return true;
  const std::string table = key_of_table(Table::inode);
  context.scan(table, table, [&](std::string_view key, std::string_view) {
    found = key != inode_key(kRootInode);
    return !found;
  });
  return found;
}

Result<Nothing> apply_note_copies(ApplyContext& context, const NoteCopies& op) {
  context.store(kCopiesRow, op);
  return Nothing{};
}
Result<FindCopiesReply> find_copies(const ReadContext& context, const FindCopies&) {
  return FindCopiesReply{noted_copies(context).value_or(NoteCopies{}).copies};
}
Result<Nothing> apply_keep_copies(ApplyContext& context, const KeepCopies& op) {
  context.store(kKeepRow, op);
  return Nothing{};
}
// ChangeLog acts on the write of this row. A repeated request may come after the cut, and must start nothing.
Result<Nothing> apply_log_changes(ApplyContext& context, const LogChanges& op) {
  if (op.backup <= context.load<LogChanges>(log_changes_key()).value_or(LogChanges{}).backup)
    return Nothing{};
  context.store(log_changes_key(), op);
  if (op.at > context.hlc()) context.store(awaited_backup_key(), op);
  return Nothing{};
}
Result<Nothing> apply_abandon_backup(ApplyContext& context, const AbandonBackup& op) {
  if (awaited_backup(context).value_or(LogChanges{}).at == op.at) context.remove(awaited_backup_key());
  return Nothing{};
}
Result<ClaimBackupNumber::Reply> apply_claim_number(ApplyContext& context, const ClaimBackupNumber& op) {
  const bool granted = op.number > context.load<NumberRecord>(kClaimedRow).value_or(NumberRecord{}).value;
  if (granted) context.store(kClaimedRow, NumberRecord{op.number});
  return ClaimBackupNumber::Reply{granted};
}
Result<Nothing> apply_tick(ApplyContext&, const Tick&) { return Nothing{}; }

Result<BeginRestoreReply> apply_begin_restore(ApplyContext& context, const BeginRestore& op) {
  const bool begun = context.get(restoring_key()).has_value();
  if (!begun && has_files(context))
    return fail(Errc::not_empty,
                "this cluster has files already; a lost one comes back in a new cluster only");
  if (op.only_asks) return BeginRestoreReply{false, begun};
  context.put(restoring_key(), {});
  std::vector<std::string> old;
  context.scan({}, {}, [&](std::string_view key, std::string_view) {
    if (!stays(key)) old.emplace_back(key);
    return old.size() < kRemovedAtOnce;
  });
  for (const std::string& key : old) context.remove(key);
  return BeginRestoreReply{old.size() == kRemovedAtOnce, begun};
}

Result<Nothing> apply_put_rows(ApplyContext& context, const PutRows& op) {
  if (!context.get(restoring_key())) return fail(Errc::invalid_argument, "the shard is not being restored");
  for (const Row& row : op.rows)
    if (!row.key.empty() && !stays(row.key)) context.put(row.key, row.value);
  for (const std::string& key : op.removed)
    if (!key.empty() && !stays(key)) context.remove(key);
  return Nothing{};
}

Result<Nothing> apply_end_restore(ApplyContext& context, const EndRestore& op) {
  if (op.nodes && context.get(restoring_key())) {
    cluster::NodeMap map = load_nodes(context).value_or(*op.nodes);
    map.restore_settings(*op.nodes);
    ++map.epoch;
    context.store(nodes_key(), map);
  }
  if (context.get(restoring_key())) context.store(kRestoredAtRow, NumberRecord{context.hlc().value});
  context.remove(restoring_key());
  return Nothing{};
}

}  // namespace

Hlc restored_at(const ReadContext& state) {
  return Hlc{state.load<NumberRecord>(kRestoredAtRow).value_or(NumberRecord{}).value};
}

std::optional<NoteCopies> noted_copies(const ReadContext& context) {
  return context.load<NoteCopies>(kCopiesRow);
}

std::optional<LogChanges> awaited_backup(const ReadContext& state) {
  return state.load<LogChanges>(awaited_backup_key());
}

std::optional<u64> seconds_to_keep_copies(const ReadContext& context) {
  const std::optional<KeepCopies> row = context.load<KeepCopies>(kKeepRow);
  return row ? std::optional(row->seconds) : std::nullopt;
}

bool FindCopiesReply::may_name(Hlc begun, Hlc emptied) const {
  return std::ranges::any_of(
      copies, [&](const CopySpan& copy) { return emptied >= copy.at && begun <= copy.complete; });
}

void register_restore(OperationTable& table) {
  table.command<NoteCopies>(apply_note_copies, claims_nothing);
  table.query<FindCopies>(find_copies, claims_nothing);
  table.command<KeepCopies>(apply_keep_copies, claims_nothing, {.procedure = propose_if_known<KeepCopies>});
  table.command<LogChanges>(apply_log_changes, claims_nothing,
                            {.procedure = propose_if_known<LogChanges, LogChanges::kLevel>});
  table.command<AbandonBackup>(apply_abandon_backup, claims_nothing,
                               {.procedure = propose_if_known<AbandonBackup, kResumedBackupLevel>});
  table.command<ClaimBackupNumber>(apply_claim_number, claims_nothing,
                                   {.procedure = propose_if_known<ClaimBackupNumber, kResumedBackupLevel>});
  table.command<Tick>(apply_tick, claims_nothing);
  table.command<BeginRestore>(apply_begin_restore, claims_nothing);
  table.command<PutRows>(apply_put_rows, claims_nothing);
  table.command<EndRestore>(apply_end_restore, claims_nothing);
}

std::optional<u64> counter_in(const Row& row, std::string_view name) {
  if (row.key != counter_key(name)) return std::nullopt;
  return wire::decode<NumberRecord>(as_bytes(row.value)).value_or(NumberRecord{}).value;
}

Row counter_row(std::string_view name, u64 value) {
  return {counter_key(name), std::string(wire::encode(NumberRecord{value}).text())};
}

Row keep_copies_row(u64 seconds) { return {kKeepRow, wire::encode_text(KeepCopies{seconds})}; }

bool is_join_token(const Row& row) {
  return row.key.starts_with(key_of_table(Table::token)) ||
         row.key.starts_with(credential_key(CredentialRow::shared_token).take()) ||
         row.key.starts_with(credential_key(CredentialRow::machine).take());
}

std::optional<cluster::NodeMap> node_map_in(const Row& row) {
  if (row.key != nodes_key()) return std::nullopt;
  return wire::decode<cluster::NodeMap>(as_bytes(row.value)).value_or(cluster::NodeMap{});
}

u64 count_of(const ReadContext& context, std::string_view name) {
  return context.load<NumberRecord>(counter_key(name)).value_or(NumberRecord{}).value;
}

void ShardLinks::add(const Row& row) {
  constexpr std::string_view kSentCounter = "outbox.";
  if (row.key.empty()) return;
  const Table table{static_cast<u8>(row.key.front())};
  const auto number = [&row] {
    return wire::decode<NumberRecord>(as_bytes(row.value)).value_or(NumberRecord{}).value;
  };
  if (table == Table::counter && row.key.substr(1).starts_with(kSentCounter)) {
    const int shard = std::atoi(row.key.c_str() + 1 + kSentCounter.size());
    links[ShardId{static_cast<u16>(shard)}].sent = number();
  } else if (table == Table::outbox && row.key.size() == 11) {
    u64& first = links[ShardId{static_cast<u16>(number_in(row.key, 1, 2))}].kept_from;
    const u64 here = number_in(row.key, 3);
    first = first == 0 ? here : std::min(first, here);
  } else if (table == Table::inbound && row.key.size() == 3) {
    links[ShardId{static_cast<u16>(number_in(row.key, 1, 2))}].received = number();
  }
}

bool are_of_one_moment(const std::vector<ShardLinks>& shards) {
  const auto link = [&shards](std::size_t of, std::size_t with) {
    const auto found = shards[of].links.find(ShardId{static_cast<u16>(with)});
    return found == shards[of].links.end() ? ShardLinks::Link{} : found->second;
  };
  for (std::size_t from = 0; from < shards.size(); ++from)
    for (std::size_t to = 0; to < shards.size(); ++to) {
      const ShardLinks::Link sender = link(from, to);
      const u64 received = link(to, from).received;
      const u64 gone = sender.kept_from == 0 ? sender.sent : sender.kept_from - 1;
      if (received > sender.sent || received < gone) return false;
    }
  return true;
}

}  // namespace claudefs::meta
