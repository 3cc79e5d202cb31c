#include "meta/history/catalog.h"

#include "meta/detail/volume_policies.h"
#include "meta/detail/volumes.h"
#include "meta/history/commands.h"
#include "meta/history/images.h"
#include "meta/history/tenant_space.h"
#include "meta/ops/propose_if_known.h"
#include "meta/redundancy.h"
#include "meta/replica.h"
#include "meta/restore.h"
#include "meta/retention/checks.h"
#include "meta/session_volume.h"
#include "meta/steps.h"
#include "meta/tenants.h"
#include "meta/tier_policy.h"

namespace claudefs::meta {
namespace history {
namespace {

constexpr std::size_t kMaxNameBytes = 128;

std::string name_key(VolumeId volume, std::string_view name) {
  return row_key(Section::name, volume).append(name);
}

void save(ApplyContext& context, const Snapshot& snapshot) {
  context.store(row_key(Section::snapshot, snapshot.ref), snapshot);
}

void update_catalog(ApplyContext& context, VolumeId volume, const std::function<void(Catalog&)>& change) {
  Catalog catalog = load_catalog(context, volume);
  change(catalog);
  context.store(row_key(Section::catalog, volume), catalog);
}

void broadcast(ApplyContext& context, const auto& message) {
  for (u16 shard = 0; shard < context.shard_count(); ++shard) context.emit(ShardId{shard}, message);
}

Result<Volume> active_volume(const ReadContext& state, VolumeId id) {
  std::optional<Volume> volume = state.shard() == ShardId{0} ? load_volume(state, id) : std::nullopt;
  if (!volume || volume->state != VolumeState::active) return fail(Errc::not_found, "the volume was deleted");
  return std::move(*volume);
}

Result<void> check_not_cache(VolumeId volume) {
  if (!is_cache_volume(volume)) return {};
  return fail(Errc::not_permitted,
              "a cache volume has no snapshots or clones; copy the files that you want to keep");
}

Result<void> check_snapshot_name(std::string_view name) {
  constexpr std::string_view kFirst = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
  if (!name.empty() && name.size() <= kMaxNameBytes && kFirst.contains(name.front()) &&
      name.find_first_not_of(std::string(kFirst) + "._-+:") == name.npos)
    return {};
  return fail(Errc::invalid_argument,
              fmt::format("a snapshot's name has 1 to {} letters, digits and . _ - + :, and begins with a "
                          "letter or digit",
                          kMaxNameBytes));
}

Result<Snapshot> find_snapshot(const ReadContext& state, const FindSnapshot& op) {
  SnapshotRef ref = op.ref;
  if (!op.name.empty())
    ref.id.value = state.load<NumberRecord>(name_key(ref.volume, op.name)).value_or(NumberRecord{}).value;
  std::optional<Snapshot> found = state.load<Snapshot>(row_key(Section::snapshot, ref));
  if (found && found->state != SnapshotState::deleting) return std::move(*found);
  if (!op.name.empty())
    return fail(Errc::not_found,
                fmt::format("there is no snapshot '{}'; see `claudefs snapshot list`", op.name));
  const std::string error = load_catalog(state, ref.volume).error;
  return fail(Errc::not_found, error.empty() ? "the snapshot was deleted" : error);
}

Result<Snapshot> ready_snapshot(const ReadContext& state, SnapshotRef ref) {
  std::optional<Snapshot> found = state.load<Snapshot>(row_key(Section::snapshot, ref));
  if (found && found->state == SnapshotState::ready) return std::move(*found);
  return fail(Errc::not_found, "the snapshot was deleted, or is still being created");
}

Result<ListSnapshots::Reply> list_snapshots(const ReadContext& state, const ListSnapshots& op) {
  Catalog catalog = load_catalog(state, op.ref.volume);
  ListSnapshots::Reply reply{.changed = catalog.changed, .schedule = std::move(catalog.schedule)};
  const std::size_t max = std::min<std::size_t>(op.max, kMaxSnapshotBatch);
  const std::string after = row_key(Section::snapshot, op.ref) + '\0';
  for (const KeyValue& row : read_rows(state, row_key(Section::snapshot, op.ref.volume), max + 1, after)) {
    reply.end = reply.snapshots.size() < max;
    if (reply.end) reply.snapshots.push_back(decode_row<Snapshot>(row.value));
  }
  return reply;
}

Result<Snapshot> apply_create_snapshot(ApplyContext& context, const CreateSnapshot& op) {
  return add_snapshot(context, op, {}, context.now());
}

runtime::Task<Result<Buffer>> queue_snapshot(NamespaceService& leader, Asked<CreateSnapshot> asked) {
  Buffer reply = co_await propose_if_known<CreateSnapshot, kSnapshotLevel>(leader, std::move(asked));
  leader.snapshot_queued().notify_all();
  co_return reply;
}

void begin_deletion(ApplyContext& context, Snapshot snapshot) {
  snapshot.state = SnapshotState::deleting;
  snapshot.shards_left = context.shard_count();
  save(context, snapshot);
  context.remove(name_key(snapshot.ref.volume, snapshot.name));
  update_catalog(context, snapshot.ref.volume, [&](Catalog& catalog) {
    --catalog.count;
    if (catalog.changed != Time{}) catalog.changed = context.now();
  });
  drop_unused_catalog(context, snapshot.ref.volume);
}

Result<Nothing> apply_finish_snapshot(ApplyContext& context, const FinishSnapshot& op) {
  Result<Snapshot> snapshot = find_snapshot(context, {op.ref, {}});
  if (!snapshot || snapshot->state != SnapshotState::creating) return Nothing{};
  context.remove(row_key(Section::queued, op.ref));
  const u32 interval = snapshot->interval_seconds;
  const bool failed = !op.error.empty(), is_point = is_recovery_point(op.ref.id);
  update_catalog(context, op.ref.volume, [&](Catalog& catalog) {
    if (interval != 0) catalog.schedule_fails = failed;
    if (failed) catalog.error = op.error;
    if (!failed && interval != 0) catalog.last_run[interval] = snapshot->created.seconds;
    if (!failed && !snapshot->temporary) catalog.changed = context.now();
    if (!failed && !snapshot->temporary && !is_point) catalog.last_taken = context.now();
  });
  if (failed) {
    begin_deletion(context, *snapshot);
    broadcast(context, DropSnapshots{stored_ref(op.ref).volume, {op.ref.id}});
    return Nothing{};
  }
  snapshot->state = SnapshotState::ready;
  if (!is_point) snapshot->created = context.now();
  // No position of this site's feed leads to a recovery point.
  snapshot->feed_position = is_point ? Hlc{~u64{0}} : op.feed_position;
  save(context, *snapshot);
  return Nothing{};
}

Result<Nothing> apply_delete_snapshots(ApplyContext& context, const DeleteSnapshots& op) {
  if (op.ids.size() > kMaxSnapshotBatch) return fail(Errc::too_big, "too many snapshots in one request");
  std::map<VolumeId, std::vector<SnapshotId>> dropped;
  for (const SnapshotId id : op.ids) {
    const Result<Snapshot> snapshot = find_snapshot(context, {{op.volume, id}, {}});
    if (!snapshot) continue;
    TRY(check_deletable(*snapshot));
    TRY(retention::check_snapshot_deletable(context, *snapshot));
    begin_deletion(context, *snapshot);
    dropped[stored_ref(snapshot->ref).volume].push_back(id);
  }
  for (const auto& [volume, ids] : dropped) broadcast(context, DropSnapshots{volume, ids});
  return Nothing{};
}

Result<Nothing> apply_snapshot_purged(ApplyContext& context, const SnapshotPurged& op) {
  const std::string key = row_key(Section::snapshot, SnapshotRef{owning_volume(op.ref.volume), op.ref.id});
  std::optional<Snapshot> snapshot = context.load<Snapshot>(key);
  if (!snapshot || snapshot->state != SnapshotState::deleting) return Nothing{};
  --snapshot->shards_left == 0 ? context.remove(key) : save(context, *snapshot);
  if (is_image(op.ref.volume) && snapshot->shards_left == 0) delete_image_if_unused(context, op.ref.volume);
  return Nothing{};
}

Result<Snapshot> apply_hold(ApplyContext& context, const HoldSnapshot& op) {
  TRY(active_volume(context, op.ref.volume));
  TRY_ASSIGN(Snapshot snapshot, ready_snapshot(context, op.ref));
  snapshot.held = op.held;
  save(context, snapshot);
  return snapshot;
}

// The chunks are named under the source's key, and stored as its policies say.
void inherit_policies(ApplyContext& context, VolumeId source, const Volume& clone) {
  copy_domain_key(context, source, clone.id);
  inherit_tenant(context, source, clone.id);
  store_page_cache(context, clone.id, page_cache_of(context, source));
  tell_shards(context, clone);
  if (const Redundancy redundancy = redundancy_of(context, source); redundancy.is_set())
    broadcast(context, TellRedundancy{clone.id, redundancy});
  if (const TierPolicy tier = tier_policy_of(context, source); tier != TierPolicy{})
    broadcast(context, TellTierPolicy{clone.id, tier});
}

Result<Volume> apply_create_clone(ApplyContext& context, const CreateClone& op) {
  TRY_ASSIGN(const Volume source, active_volume(context, op.source.volume));
  TRY(check_volume_name(op.name));
  if (const auto there = find_volume(context, op.name); there && there->state == VolumeState::active) {
    if (op.token != 0 && load_catalog(context, there->id).clone_token == op.token) return *there;
    return fail(Errc::exists, fmt::format("the volume '{}' exists; choose another name", op.name));
  }
  TRY_ASSIGN(Snapshot snapshot, ready_snapshot(context, op.source));
  if (snapshot.directory != InodeId{})
    return fail(Errc::invalid_argument, "only a snapshot of a whole volume can be cloned");
  Volume clone{
      .id = next_volume(context), .name = op.name, .created = context.now(), .policy = source.policy};
  if (clone.id.value > kVolumesMost) return fail(Errc::too_big, "the cluster has used all its volume ids");
  (void)context.next("volume");
  // A copy is in the shard of its original. The counter of inodes never reaches bit 41.
  clone.root = as_directory(InodeId::make(SiteId{0}, source.root.shard(), u64{1} << 41 | clone.id.value));
  context.store(volume_key(clone.id), clone);
  context.store(row_key(Section::flattening, clone.id), op.source);
  ++snapshot.clones;
  save(context, snapshot);
  note_shared_content(context, source.id);
  context.store(row_key(Section::catalog, clone.id),
                Catalog{.shares_content = true, .clone_token = op.token});
  inherit_policies(context, source.id, clone);
  if (level_of(context) >= kPolicySetLevel) {
    TRY(inherit_audit(context, source.id, clone.id));
    TRY(inherit_qos_limits(context, source.id, clone.name));
  }
  broadcast(context, StartClone{clone.id, op.source, source.root, clone.root});
  return clone;
}

runtime::Task<Result<Buffer>> run_create_clone(NamespaceService& leader, Asked<CreateClone> asked) {
  co_await check_not_reserved(asked.op.name);
  co_await leader.service().barrier(asked.shard);
  co_await remove_orphaned_exports(leader, asked.shard, asked.op.name);
  co_return co_await propose_if_known<CreateClone, kSnapshotLevel>(leader, std::move(asked)).result();
}

Result<Nothing> apply_finish_clone(ApplyContext& context, const FinishClone& op) {
  const std::string key = row_key(Section::flattening, op.volume);
  const std::optional<SnapshotRef> source = context.load<SnapshotRef>(key);
  if (!source) return Nothing{};
  context.remove(key);
  broadcast(context, EndClone{op.volume});
  TRY_ASSIGN(Snapshot snapshot, ready_snapshot(context, *source));
  --snapshot.clones;
  save(context, snapshot);
  if (!snapshot.temporary || !check_deletable(snapshot)) return Nothing{};
  return apply_delete_snapshots(context, {source->volume, {source->id}});
}

Result<ListClones::Reply> list_clones(const ReadContext& state, const ListClones&) {
  ListClones::Reply reply;
  for (const KeyValue& row : read_rows(state, row_key(Section::flattening), kAllRows))
    reply.volumes.push_back(volume_in(row.key));
  return reply;
}

Result<SummarizeSnapshots::Reply> summarize_snapshots(const ReadContext& state, const SummarizeSnapshots&) {
  SummarizeSnapshots::Reply reply;
  for (const KeyValue& row : read_rows(state, row_key(Section::catalog), kAllRows)) {
    const auto catalog = decode_row<Catalog>(row.value);
    reply.rows.push_back(
        {volume_in(row.key), catalog.count, catalog.last_taken, catalog.schedule, catalog.key_origin});
  }
  for (const KeyValue& row : read_rows(state, row_key(Section::shared_key), kAllRows))
    reply.rows.push_back(
        {.volume = VolumeId{static_cast<u32>(number_in(row.key, 10))}, .key_origin = volume_in(row.key)});
  return reply;
}

template <class Op>
void add_request(OperationTable& table, OperationTable::Apply<Op> apply) {
  table.command<Op>(apply, claims_nothing, {.procedure = propose_if_known<Op, kSnapshotLevel>});
}

}  // namespace

Result<Snapshot> add_snapshot(ApplyContext& context, const CreateSnapshot& op, VolumeId image, Time created) {
  TRY_ASSIGN(const Volume volume, active_volume(context, op.volume));
  TRY(check_not_cache(op.volume));
  TRY(check_snapshot_name(op.name));
  if (Result<Snapshot> there = find_snapshot(context, {{op.volume, {}}, op.name})) {
    if (there->token == op.token) return there;
    return fail(Errc::exists,
                fmt::format("the snapshot {}@{} exists; choose another name", volume.name, op.name));
  }
  if (context.get(row_key(Section::flattening, op.volume)))
    return fail(Errc::not_permitted, fmt::format("the clone '{}' is still being flattened", volume.name));
  if (!op.temporary && !is_image(image)) TRY(check_snapshot_limit(context, op.volume));
  Catalog catalog = load_catalog(context, op.volume);
  if (++catalog.count > kMaxSnapshots)
    return fail(Errc::too_big, fmt::format("a volume has at most {} snapshots; delete some", kMaxSnapshots));
  catalog.last = std::max(catalog.last, SnapshotId{count_of(context, kSnapshotFloorCounter)});
  SnapshotId id = ++catalog.last;
  if (is_image(image)) id.value = kFirstRecoveryPoint.value | id.value * kImageSlots | slot_of_image(image);
  const Snapshot snapshot{.ref = {op.volume, id},
                          .name = op.name,
                          .directory = op.directory == volume.root ? InodeId{} : op.directory,
                          .path = op.path,
                          .created = created,
                          .temporary = op.temporary,
                          .interval_seconds = op.interval_seconds,
                          .token = op.token};
  save(context, snapshot);
  context.store(name_key(op.volume, op.name), NumberRecord{snapshot.ref.id.value});
  context.put(row_key(Section::queued, snapshot.ref), {});
  context.store(row_key(Section::catalog, op.volume), catalog);
  return snapshot;
}

Result<Nothing> apply_set_schedule(ApplyContext& context, const SetSchedule& op) {
  TRY(active_volume(context, op.volume));
  TRY(check_schedule(op.schedule));
  if (!op.schedule.empty()) TRY(check_not_cache(op.volume));
  update_catalog(context, op.volume, [&](Catalog& catalog) {
    catalog.schedule = op.schedule;
    catalog.schedule_fails &= !op.schedule.empty();
  });
  return Nothing{};
}

Catalog load_catalog(const ReadContext& state, VolumeId volume) {
  return state.load<Catalog>(row_key(Section::catalog, volume)).value_or(Catalog{});
}

void copy_domain_key(ApplyContext& context, VolumeId source, VolumeId target) {
  if (auto key = context.get(domain_key_key(source))) {
    context.put(domain_key_key(target), std::move(*key));
    const VolumeId origin = load_catalog(context, source).key_origin;
    for (const VolumeId volume : {source, target})
      update_catalog(context, volume,
                     [&](Catalog& catalog) { catalog.key_origin = origin == VolumeId{} ? source : origin; });
  }
}

void note_shared_content(ApplyContext& context, VolumeId volume) {
  update_catalog(context, volume, [](Catalog& catalog) { catalog.shares_content = true; });
}

void drop_unused_catalog(ApplyContext& context, VolumeId volume) {
  const std::string key = row_key(Section::catalog, volume);
  const std::optional<Catalog> catalog = context.load<Catalog>(key);
  if (!catalog || catalog->count != 0 || !is_deleted(context, volume) || load_volume(context, volume)) return;
  context.remove(key);
  const VolumeId origin = catalog->key_origin;
  if (origin == VolumeId{}) return;
  // Its chunks may live on in a clone or source, and re-encryption must still find their key.
  for (const KeyValue& row : read_rows(context, row_key(Section::catalog), kAllRows))
    if (row.key != key && decode_row<Catalog>(row.value).key_origin == origin)
      return context.put(section(Section::shared_key).be64(origin.value).be64(volume.value).take(), {});
  for (const KeyValue& row : read_rows(context, row_key(Section::shared_key, origin), kAllRows))
    context.remove(row.key);
}

std::vector<Snapshot> all_snapshots(const ReadContext& state, VolumeId volume) {
  std::vector<Snapshot> all;
  for (const KeyValue& row : read_rows(state, row_key(Section::snapshot, volume), kAllRows))
    all.push_back(decode_row<Snapshot>(row.value));
  return all;
}

Result<void> check_volume_deletable(const ReadContext& state, const Volume& volume, bool purge) {
  TRY(retention::check_volume_deletable(state, volume));
  if (queue_end(state, volume.id))
    return fail(
        Errc::not_permitted,
        fmt::format("the volume is paired with another site; first run `claudefs site unpair --volume {}`",
                    volume.name));
  for (const Snapshot& snapshot : all_snapshots(state, volume.id)) {
    if (snapshot.state != SnapshotState::ready) continue;
    TRY(check_deletable(snapshot));
    if (!purge && !snapshot.temporary)
      return fail(
          Errc::not_permitted,
          fmt::format("the volume '{}' has snapshots; delete them first, or add --purge", volume.name));
  }
  return {};
}

}  // namespace history

Result<void> check_deletable(const Snapshot& snapshot) {
  const char* why = nullptr;
  if (snapshot.state == SnapshotState::creating) why = "is still being created; try again in a moment";
  if (snapshot.clones != 0)
    why = "is in use until its clones are flattened; `claudefs snapshot list` shows that";
  if (snapshot.held) why = "is held; `claudefs snapshot hold --release` ends that";
  if (why == nullptr) return {};
  return fail(Errc::not_permitted, fmt::format("the snapshot '{}' {}", snapshot.name, why));
}

void register_snapshot_catalog(OperationTable& table) {
  table.command<CreateSnapshot>(history::apply_create_snapshot, claims_nothing,
                                {.procedure = history::queue_snapshot});
  history::add_request<DeleteSnapshots>(table, history::apply_delete_snapshots);
  history::add_request<HoldSnapshot>(table, history::apply_hold);
  history::add_request<SetSchedule>(table, history::apply_set_schedule);
  table.command<CreateClone>(history::apply_create_clone, claims_nothing,
                             {.procedure = history::run_create_clone});
  table.command<FinishSnapshot>(history::apply_finish_snapshot, claims_nothing);
  table.command<SnapshotPurged>(history::apply_snapshot_purged, claims_nothing);
  table.command<FinishClone>(history::apply_finish_clone, claims_nothing);
  table.query<FindSnapshot>(history::find_snapshot, claims_nothing);
  table.query<ListSnapshots>(history::list_snapshots, claims_nothing);
  table.query<ListClones>(history::list_clones, claims_nothing);
  table.query<SummarizeSnapshots>(history::summarize_snapshots, claims_nothing);
  table.open_to_clients(ClientUse::read, {FindSnapshot::kKind, ListSnapshots::kKind, ReadSnapshot::kKind});
}

}  // namespace claudefs::meta
