// Volumes are made and deleted in shard 0; every shard empties its own part of a deleted one.
#include "meta/volumes.h"

#include <algorithm>

#include "meta/detail/cache_index.h"
#include "meta/detail/keys.h"
#include "meta/detail/locks.h"
#include "meta/detail/namespace.h"
#include "meta/detail/records.h"
#include "meta/detail/redundancy.h"
#include "meta/detail/trash.h"
#include "meta/detail/volume_policies.h"
#include "meta/detail/volumes.h"
#include "meta/feed/catalog.h"
#include "meta/history/catalog.h"
#include "meta/history/images.h"
#include "meta/level.h"
#include "meta/mounted_volume.h"
#include "meta/names.h"
#include "meta/open_audit.h"
#include "meta/ops/ops.h"
#include "meta/service/namespace_service.h"
#include "meta/session_volume.h"
#include "meta/tenants.h"

namespace claudefs::meta {
namespace {

constexpr std::size_t kEntriesAtOnce = 2000;  // of directories, in one command

Inode make_root(const Volume& volume) {
  Inode root;
  root.id = volume.root;
  root.type = FileType::directory;
  root.mode = 0755;
  root.nlink = 2;
  root.volume = volume.id;
  root.accessed = root.modified = root.changed = root.born = volume.created;
  return root;
}

Result<void> check_shard(const ReadContext& context) {
  if (context.shard() == ShardId{0}) return {};
  return fail(Errc::invalid_argument, "the records of volumes are in shard 0");
}

// Returns true if no entry is left.
bool remove_entries(ApplyContext& context, InodeId directory, std::size_t& budget) {
  std::vector<std::string> gone;
  const std::string dentries = dentries_key(directory);
  bool all = true;
  context.scan(dentries, dentries, [&](std::string_view key, std::string_view) {
    all = gone.size() < budget;
    if (all) gone.emplace_back(key);
    return all;
  });
  budget -= gone.size();
  for (std::string& key : gone) context.remove(std::move(key));
  return all;
}

// Returns false if the directory has more entries than the budget allows.
bool purge(ApplyContext& context, InodeId id, VolumeId volume, std::size_t& budget) {
  const Result<Inode> inode = load_inode(context, id);
  if (!inode || inode->volume != volume) return true;
  if (!check_free(context, inode_lock(id), true)) return true;  // the next round will find it
  if (inode->type == FileType::directory && !remove_entries(context, id, budget)) return false;
  leave_trash(context, id);
  forget_inode(context, *inode);
  return true;
}

Result<ListVolumesReply> read_volumes(const ReadContext& context, const ListVolumes&) {
  TRY(check_shard(context));
  return ListVolumesReply(list_volumes(context));
}

Result<MountedVolume> read_volume(const ReadContext& context, const FindMountedVolume& op) {
  TRY(check_shard(context));
  std::optional<Volume> volume = find_volume(context, op.name);
  if (!volume || volume->state != VolumeState::active) return no_such_volume(context, op.name);
  return MountedVolume{*volume, tenant_of(context, volume->id), audits_opens(context, volume->id),
                       feed::is_in_catalog(context, volume->id), page_cache_of(context, volume->id)};
}

Result<void> check_cache_volume(const Volume& volume) {
  if (!is_cache_volume(volume.id) ||
      (volume.policy.trash_hours == 0 && volume.policy.data.dedupe == Dedupe::off))
    return {};
  return fail(Errc::invalid_argument, "a cache volume always has trash=off and dedupe=off");
}

Result<Plan<Volume>> plan_create_volume(const ReadContext& context, const CreateVolume& op, u32 attempt,
                                        Time now) {
  TRY(check_shard(context));
  TRY(check_volume_name(op.name));
  const std::optional<Volume> there = find_volume(context, op.name);
  if (there && there->state == VolumeState::active)
    return fail(Errc::exists, fmt::format("the volume '{}' exists", op.name));
  Volume volume;
  volume.id = next_volume(context);
  if (volume.id.value > kVolumesMost)
    return fail(Errc::overloaded, fmt::format("this cluster has made all of its {} volumes", kVolumesMost));
  volume.name = op.name;
  volume.created = now;
  const bool has_level_3 = level_of(context) >= 3;
  if (op.policy.cache && has_level_3) {
    volume.id.value |= kCacheVolumeBit;
    volume.policy = {.compression = {codec::Compressor::none}, .trash_hours = 0, .data = {Dedupe::off}};
  }
  TRY(change_policy(context, volume.policy, op.policy));
  volume.policy.data.dedupe = op.policy.dedupe.value_or(volume.policy.data.dedupe);
  if (volume.policy.data.dedupe > (has_level_3 ? Dedupe::off : Dedupe::volume))
    return fail(Errc::invalid_argument, "a volume shares chunks with the cluster or only within itself");
  TRY(check_cache_volume(volume));
  volume.root = volume_root_id(volume.id, attempt, context.shard_count());
  Plan<Volume> plan{{MakeInode{Newborn{make_root(volume), {}, {}}}, MakeVolume{VolumeInside(volume)},
                     SetDataPolicy{volume.id, volume.policy.data}},
                    [volume](const After&) { return volume; },
                    {}};
  if (volume.policy.names != NameSync::sync) plan.parts.push_back(SetNames{volume.id, volume.policy.names});
  return plan;
}

Result<Plan<Volume>> plan_create_volume(const ReadContext& context, const CreateTenantVolume& op, u32 attempt,
                                        Time now) {
  if (level_of(context) < 3) return fail(Errc::unsupported, kNeedsLevel);
  TRY(find_tenant(context, op.tenant));
  TRY_ASSIGN(Plan<Volume> plan,
             plan_create_volume(context, static_cast<const CreateVolume&>(op), attempt, now));
  const VolumeInside volume = std::get<MakeVolume>(plan.parts.at(1)).volume;
  if (volume.policy.data.dedupe == Dedupe::cluster)
    return fail(Errc::not_permitted, "a tenant's volume cannot have dedupe=cluster: leave that policy out");
  plan.parts.push_back(
      JoinTenant{volume.id, op.tenant, op.shares_key ? std::optional(op.proposed) : std::nullopt});
  return plan;
}

template <class Op>
Result<Volume> apply_create_volume(ApplyContext& context, const Op& op) {
  for (u32 attempt = 0;; ++attempt) {
    TRY_ASSIGN(const Plan<Volume> plan, plan_create_volume(context, op, attempt, context.now()));
    // This was proposed because one attempt puts the root into this shard.
    if (!all_local(context, plan.parts) || !validate(context, plan.parts.front())) continue;
    return run_plan(context, plan);
  }
}

Result<Plan<Volume>> plan_delete_volume(const ReadContext& context, const DeleteVolume& op, Time) {
  TRY(check_shard(context));
  std::optional<Volume> volume = find_volume(context, op.name);
  if (!volume) return no_such_volume(context, op.name);
  if (volume->id == kDefaultVolume)
    return fail(Errc::not_permitted, "the volume 'default' cannot be deleted; `rm -r` empties it");
  Plan<Volume> plan;
  if (volume->state == VolumeState::active) {
    TRY(history::check_volume_deletable(context, *volume, op.purge));
    if (!op.purge) plan.parts.push_back(RemoveDirInode{volume->root, std::nullopt});
    plan.parts.push_back(DropVolume{volume->id});
    volume->state = VolumeState::deleting;
  }
  plan.answer = [volume = *volume](const After&) { return volume; };
  return plan;
}

Result<Volume> apply_delete_volume(ApplyContext& context, const DeleteVolume& op) {
  TRY_ASSIGN(const Plan<Volume> plan, plan_delete_volume(context, op, context.now()));
  return run_plan(context, plan);
}

Result<Nothing> apply_tell_volume(ApplyContext& context, const TellVolume& op) {
  context.store(volume_here_key(op.volume), VolumeHere{op.deleted, op.trash_hours});
  if (op.deleted) context.put(volume_purge_key(op.volume), "");
  if (op.deleted && is_cache_volume(op.volume)) context.remove(cache_policy_key(op.volume));
  return Nothing{};
}

Result<PurgeVolumeReply> apply_purge_volume(ApplyContext& context, const PurgeVolume& op) {
  if (!context.get(volume_purge_key(op.volume))) return PurgeVolumeReply{false};
  std::size_t budget = kEntriesAtOnce;
  for (const InodeId id : op.inodes)
    if (!purge(context, id, op.volume, budget)) return PurgeVolumeReply{true};
  for (const PurgeVolume::Row& row : op.removed_directories) {
    const auto record = context.load<TrashRecord>(trash_key(row.removed, row.inode));
    if (record && record->directory && record->directory->volume == op.volume)
      context.remove(trash_key(row.removed, row.inode));
  }
  if (op.nothing_left && is_image(op.volume)) {
    if (history::purge_image_map(context, op.volume)) return PurgeVolumeReply{true};
    context.remove(volume_here_key(op.volume));  // its slot is used again
  }
  if (op.nothing_left) {
    context.remove(volume_purge_key(op.volume));
    forget_redundancy(context, op.volume);
    store_page_cache(context, op.volume, PageCachePolicy::readers);
    context.emit(ShardId{0}, VolumeGone{op.volume, context.shard()});
  }
  return PurgeVolumeReply{false};
}

Result<Nothing> apply_volume_gone(ApplyContext& context, const VolumeGone& op) {
  if (is_image(op.volume)) history::note_image_purged(context, op.volume);
  std::optional<Volume> volume = context.load<Volume>(volume_key(op.volume));
  if (!volume) return Nothing{};
  std::erase(volume->holding, op.shard);
  if (volume->holding.empty())
    context.remove(volume_key(op.volume));
  else
    context.store(volume_key(op.volume), *volume);
  history::drop_unused_catalog(context, op.volume);
  return Nothing{};
}

// A client may have made files in it that no shard has heard of yet.
void claim_root(ClaimCollector& out, const DeleteVolume& op) {
  if (const std::optional<Volume> volume = find_volume(out.state(), op.name))
    out.change_without_right(volume->root);
}

runtime::Task<Result<bool>> knows_names(NamespaceService& leader, ShardId shard) {
  co_await leader.service().barrier(shard);  // a new leader may not have applied the last change of the level
  co_return level_of(leader.state(shard)) >= 2;
}

// Only the leader refuses. A command that is proposed must have the same result on replicas of an older
// release, and those do not see the field.
runtime::Task<Result<void>> check_level(NamespaceService& leader, ShardId shard, PolicyChange change) {
  if (change.cache || change.dedupe == Dedupe::off) {
    co_await leader.service().barrier(shard);
    if (level_of(leader.state(shard)) < 3) co_return fail(Errc::unsupported, kNeedsLevel);
  }
  if (change.names.value_or(NameSync::sync) == NameSync::sync) co_return Result<void>();
  if (!co_await knows_names(leader, shard)) co_return fail(Errc::unsupported, kNamesNeedUpgrade);
  co_return Result<void>();
}

runtime::Task<Result<Buffer>> run_set_volume(NamespaceService& leader, Asked<SetVolume> asked) {
  co_await check_level(leader, asked.shard, asked.op.policy);
  co_return co_await leader.service()
      .propose(asked.shard, SetVolume::kKind, asked.id, std::move(asked.body))
      .result();
}

template <class Op>
runtime::Task<Result<Buffer>> try_create_volume(NamespaceService& leader, Asked<Op> asked, u32 attempt,
                                                std::optional<PolicySet> policies) {
  const auto make_plan = [attempt](const ReadContext& state, const Op& wanted, Time now) {
    return plan_create_volume(state, wanted, attempt, now);
  };
  if (!policies) co_return co_await leader.run_planned(asked.shard, asked.id, asked.op, make_plan).result();
  Plan<Volume> plan = co_await make_plan(leader.state(asked.shard), asked.op, leader.now());
  SetVolumePolicies set{plan.answer({}).id, std::move(*policies)};
  co_return co_await run_with_policies(leader, asked.id, Coordinator::work_of(std::move(plan)),
                                       std::move(set))
      .result();
}

template <class Op>
runtime::Task<Result<Buffer>> create_volume_with(NamespaceService& leader, Asked<Op> asked,
                                                 std::optional<PolicySet> policies) {
  if constexpr (std::is_same_v<Op, CreateTenantVolume>) {
    co_await check_not_reserved(asked.op.name);
    leader.service().env().random().fill_secret(asked.op.proposed.bytes);
  }
  co_await check_level(leader, asked.shard, asked.op.policy);
  std::optional<NameSync>& names = asked.op.policy.names;
  if (!names && co_await knows_names(leader, asked.shard)) names = NameSync::fast;
  co_await leader.service().barrier(asked.shard);
  for (u32 attempt = 0;; ++attempt) {
    co_await remove_orphaned_exports(leader, asked.shard, asked.op.name);
    Result<Buffer> result = co_await try_create_volume(leader, asked, attempt, policies).result();
    // The planned id was taken by a volume that was made and deleted meanwhile.
    if (!result && result.error().code == Errc::stale)
      co_return fail(Errc::busy, "a volume was just deleted");
    // Either the name is taken, and then planning again says so, or the root's id. Then try the next id.
    if (result || result.error().code != Errc::exists) co_return std::move(result);
    (void)co_await plan_create_volume(leader.state(asked.shard), asked.op, attempt, leader.now());
  }
}

template <class Op>
runtime::Task<Result<Buffer>> run_create_volume(NamespaceService& leader, Asked<Op> asked) {
  return create_volume_with(leader, std::move(asked), std::nullopt);
}

runtime::Task<Result<Buffer>> run_create_with_policies(NamespaceService& leader,
                                                       Asked<CreateVolumeWithPolicies> asked) {
  CreateVolumeWithPolicies& op = asked.op;
  co_await check_not_reserved(op.name);
  const CreateVolume create{op.name, std::exchange(op.policies.change, {})};
  Asked<CreateVolume> plain{asked.shard, asked.id, create, {}};
  if (!op.tenant) co_return co_await create_volume_with(leader, std::move(plain), op.policies).result();
  Asked<CreateTenantVolume> owned{asked.shard, asked.id, {create, *op.tenant, op.shares_key}, {}};
  co_return co_await create_volume_with(leader, std::move(owned), op.policies).result();
}

runtime::Task<Result<Buffer>> run_delete_volume(NamespaceService& leader, Asked<DeleteVolume> asked) {
  const DeleteVolume& op = asked.op;
  Result<Buffer> done = co_await leader.run_planned(asked.shard, asked.id, op, plan_delete_volume).result();
  if (!done && done.error().code == Errc::not_empty)
    co_return fail(
        Errc::not_empty,
        fmt::format("the volume '{}' is not empty; `claudefs volume delete --purge {}` deletes all "
                    "that is in it",
                    op.name, op.name));
  co_return std::move(done);
}

}  // namespace

Result<Volume> apply_set_volume(ApplyContext& context, const SetVolume& op) {
  TRY(check_shard(context));
  std::optional<Volume> volume = find_volume(context, op.name);
  if (!volume || volume->state != VolumeState::active) return no_such_volume(context, op.name);
  // Stored chunks are named under the key of the domain, and mounts have that key.
  if (op.policy.dedupe.value_or(volume->policy.data.dedupe) != volume->policy.data.dedupe)
    return fail(
        Errc::not_permitted,
        fmt::format("with whom a volume shares stored content is chosen when it is made: make another "
                    "(`claudefs volume create NAME dedupe={}`) and copy what is in '{}' there",
                    dedupe_name(*op.policy.dedupe), op.name));
  TRY(change_policy(context, volume->policy, op.policy));
  TRY(check_cache_volume(*volume));
  ++volume->version;
  context.store(volume_key(volume->id), *volume);
  tell_shards(context, *volume);
  return *volume;
}

void register_volumes(OperationTable& table) {
  table.query<ListVolumes>(read_volumes, claims_nothing);
  table.query<FindMountedVolume>(read_volume, claims_nothing);
  // Nobody has a new volume's root; KeepAlive tells the clients of a deleted volume.
  table.command<CreateVolume>(apply_create_volume<CreateVolume>, claims_nothing,
                              {.procedure = run_create_volume<CreateVolume>});
  table.command<CreateTenantVolume>(apply_create_volume<CreateTenantVolume>, claims_nothing,
                                    {.procedure = run_create_volume<CreateTenantVolume>});
  table.procedure<CreateVolumeWithPolicies>(run_create_with_policies, claims_nothing);
  table.command<DeleteVolume>(apply_delete_volume, claim_root, {.procedure = run_delete_volume});
  table.command<SetVolume>(apply_set_volume, claims_nothing, {.procedure = run_set_volume});
  table.command<TellVolume>(apply_tell_volume, claims_nothing);
  table.command<PurgeVolume>(apply_purge_volume, claims_nothing);
  table.command<VolumeGone>(apply_volume_gone, claims_nothing);
}

}  // namespace claudefs::meta
