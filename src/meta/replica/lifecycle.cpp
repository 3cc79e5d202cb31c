// Starts and ends the tracking of a volume, and stores its agent's rows.
#include "meta/history/clones.h"
#include "meta/history/recorder.h"
#include "meta/history/rows.h"
#include "meta/ops/propose_if_known.h"
#include "meta/replica/tracker.h"
#include "meta/session_volume.h"
#include "meta/steps.h"

namespace claudefs::meta {
namespace replica {
namespace {

constexpr std::size_t kRowsPerStep = 1024;

std::string catalog_key() { return record_key({}, {}); }

Result<Nothing> apply_set_catalog(ApplyContext& context, const SetSiteCatalog& op) {
  const SetSiteCatalog stored = site_catalog(context);
  if (op.value != stored.value && op.version != stored.version + 1) return fail(Errc::conflict);
  if (op.version > stored.version) context.store(catalog_key(), op);
  return Nothing{};
}

Result<SetSiteCatalog> read_catalog(const ReadContext& state, const GetSiteCatalog&) {
  return site_catalog(state);
}

// After this, no delayed request of an earlier agent takes effect.
Result<Head> take_over(ApplyContext& context) {
  const SessionId agent = context.request().session;
  Head head = context.load<Head>(head_key(volume_of(agent))).value_or(Head{});
  if (agent < head.agent) return fail(Errc::fenced, "another node has taken over the replication");
  if (head.agent != agent && head.agent != SessionId{}) {
    TRY((*namespace_operations().find_command(FenceSession::kKind))(context,
                                                                    wire::encode(FenceSession{head.agent})));
    for (const history::KeyValue& row :
         history::read_rows(context, key_of(volume_of(agent), Section::staging).take(), history::kAllRows))
      abandon_staging(context, row.key);
  }
  head.agent = agent;
  return head;
}

Result<ReplicaProgress> apply_start(ApplyContext& context, const StartReplica& op) {
  TRY_ASSIGN(Head head, take_over(context));
  const VolumeId volume = volume_of(head.agent);
  TRY(check_volume_lives(context, volume));
  TRY(history::check_flattened(context, volume));
  head.active = true;
  head.read_only = op.read_only;
  history::track_volume(context, volume);
  if (head.scan_from) {
    const std::vector<history::KeyValue> rows =
        history::read_rows(context, key_of_table(Table::inode), kRowsPerStep, inode_key(*head.scan_from));
    for (const history::KeyValue& row : rows) {
      const auto inode = history::decode_row<Inode>(row.value);
      const LocalId local{inode.id, inode.born};
      if (inode.volume == volume && inode.nlink != 0 && !is_fragment(inode))
        enqueue(context, volume, head, local, load_tracking(context, volume, local));
      head.scan_from = InodeId{inode.id.value + 1};
    }
    if (rows.size() < kRowsPerStep) head.scan_from.reset();
  }
  context.store(head_key(volume), head);
  return ReplicaProgress{!head.scan_from &&
                         !context.get(history::row_key(history::Section::indexing, volume))};
}

Result<ReplicaProgress> apply_drop(ApplyContext& context, const DropReplica&) {
  TRY_ASSIGN(const Head head, take_over(context));
  const VolumeId volume = volume_of(head.agent);
  const std::vector<history::KeyValue> rows =
      history::read_rows(context, Key(Table::replica).be64(volume.value).take(), kRowsPerStep);
  for (const history::KeyValue& row : rows) context.remove(row.key);
  context.store(head_key(volume), Head{head.agent});  // stays as the fence
  return ReplicaProgress{rows.size() < kRowsPerStep};
}

bool is_linked(const ReadContext& state, LocalId local) {
  const std::optional<Inode> inode = state.load<Inode>(inode_key(local.inode));
  return inode && inode->born == local.born && inode->nlink != 0;
}

Result<Nothing> apply_store_records(ApplyContext& context, const StoreRecords& op) {
  const VolumeId volume = volume_of(context.request().session);
  TRY_ASSIGN(Head head, active_head(context, volume));
  for (const auto& [id, record] : op.records)
    record.empty() ? context.remove(record_key(volume, id)) : context.put(record_key(volume, id), record);
  for (const StoreRecords::Binding& binding : op.bindings) {
    Tracking tracking = load_tracking(context, volume, binding.local);
    if (binding.id) tracking.id = binding.id;
    // Without a sequence it was deleted since the agent read it, or is a directory still to be made.
    if (binding.requeue || tracking.sequence == 0)
      enqueue(context, volume, head, binding.local, std::move(tracking));
    else
      context.store(tracking_key(volume, binding.local), tracking);
  }
  for (const LocalId local : op.forget)
    if (!is_linked(context, local)) forget_tracking(context, volume, local);
  context.store(head_key(volume), head);
  return Nothing{};
}

}  // namespace
}  // namespace replica

SetSiteCatalog site_catalog(const ReadContext& state) {
  return state.load<SetSiteCatalog>(replica::catalog_key()).value_or(SetSiteCatalog{});
}

void register_replica_lifecycle(OperationTable& table) {
  table.command<SetSiteCatalog>(replica::apply_set_catalog, claims_nothing,
                                {.procedure = propose_if_known<SetSiteCatalog, kSitesLevel>});
  table.query<GetSiteCatalog>(replica::read_catalog, claims_nothing);
  table.command<StartReplica>(replica::apply_start, claims_nothing);
  table.command<DropReplica>(replica::apply_drop, claims_nothing);
  table.command<StoreRecords>(replica::apply_store_records, claims_nothing);
}

}  // namespace claudefs::meta
